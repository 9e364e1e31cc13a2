# shellcheck shell=bash disable=SC2016 # the machine's shell expands the quoted commands
# Two machines. Machine 1 has Holt's server and an NFS server. Machine 2 has rsyslog as a log collector.

: "${work:?}" # from run.sh

default_steps() { echo collector shared outage stuck shutdown local_cluster reset; }

# rsyslog gets the settings of the manual, and starts before Holt has made its folders.
step_install() {
	for n in 1 2; do power_on "$n"; done
	for n in 1 2; do
		eventually on "$n" true
		tar -c bin/holt bin/images/toolbox.tar | on "$n" 'tar -x'
	done
	sed -n '/^module(load/,/^input(/p' docs/operate/logs.md | on 2 'cat >/etc/rsyslog.d/pods.conf; systemctl restart rsyslog'
	on 2 'systemctl disable --now nfs-server'
	on 1 'mkdir /srv/export
		echo "/srv/export 10.0.0.0/24(rw,no_root_squash,no_subtree_check)" >/etc/exports
		nfsconf --set nfsd grace-time 15; nfsconf --set nfsd lease-time 15
		systemctl restart nfs-server
		bin/holt install'
	on 1 'cat /var/lib/holt/server/agent-token' | on 2 'cat >token; bin/holt install --join https://10.0.0.11:6443 --token-file token'
	for n in 1 2; do on "$n" 'holt image import bin/images/toolbox.tar'; done
	fetch_kubeconfig
	kubectl wait node/machine-1 node/machine-2 --for=condition=Ready --timeout=300s
}

# start_pod NAME N FIELDS ARG... runs toolbox on a machine. FIELDS are more of the pod's spec, in JSON with a final comma.
start_pod() {
	kubectl run "$1" --image=holt.local/toolbox:1 --restart=Never --override-type=strategic \
		--overrides="{\"spec\": {$3 \"nodeName\": \"machine-$2\", \"terminationGracePeriodSeconds\": 2}}" -- "${@:4}"
}

# start_reader NAME runs an idle pod with the export on machine 2.
start_reader() {
	start_pod "$1" 2 '"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "export"}}],
		"containers": [{"name": "'"$1"'", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}],' sleep 3600
}

await_ready() { kubectl wait "$@" --for=condition=Ready --timeout=300s; }

# pod_comes_and_goes N succeeds if a pod without the export starts, has a log and is deleted.
pod_comes_and_goes() {
	start_pod other "$1" '' tick 1s
	await_ready pod/other
	eventually prints . kubectl logs other
	kubectl delete pod other --timeout=120s
}

step_collector() {
	local id line
	start_pod speaker 2 '' tick 1s
	await_ready pod/speaker
	id=$(kubectl get pod speaker -o 'jsonpath={.status.containerStatuses[0].containerID}')
	[[ $id =~ ^holt://[0-9a-f]{64}$ ]]
	eventually prints . kubectl logs speaker
	line=$(kubectl logs speaker --tail=1)
	eventually on 2 "grep '^/var/log/containers/speaker_default_speaker-${id#holt://}.log .* stdout F $line' /var/log/collected"
	kubectl delete pod speaker --timeout=120s
	eventually prints '^$' on 2 'find /var/log/pods /var/log/containers -name "*speaker*"'
}

lines() { on 1 "wc -l </srv/export/machine-$1"; }

has_more_lines() { (($(lines "$1") > $2)); }

# writes N waits until a machine's writer has added lines, and checks that no line is missing.
writes() {
	eventually on 1 "test -s /srv/export/machine-$1"
	eventually has_more_lines "$1" "$(lines "$1")"
	on 1 "awk '\$0 != NR { exit 1 }' /srv/export/machine-$1"
}

step_shared() {
	kubectl create --validate=false -f e2e/vm/drivers.yaml # an emulated server is slow to build the schemas
	start_reader reader
	await_ready pod/reader
	for n in 1 2; do writes "$n"; done
	prints $'^1\n2' kubectl exec reader -- toolbox cat /data/machine-1
	prints '/var/lib/kubelet/pods/[^/]+/volumes/kubernetes.io~nfs/export' on 2 'findmnt -ln -t nfs4 -o TARGET'
}

writers() { kubectl get pods -l app=writer -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'; }

nfs_mounts() { on 2 'grep -c " nfs4 " /proc/mounts || true'; }

# stop_nfs returns when the writer of machine 2 hangs.
stop_nfs() {
	on 1 'systemctl stop nfs-server'
	eventually on 2 'ps -eo stat,comm | grep -E "^D.* (bash|sleep)"'
}

step_outage() {
	local before
	before=$(writers)
	stop_nfs
	start_reader late
	for n in 1 2; do pod_comes_and_goes "$n"; done
	on 2 'timeout 60 systemctl restart holt@agent'
	pod_comes_and_goes 2
	prints '"nodeName": ?"machine-2"' kubectl get --raw /api/v1/nodes/machine-2/proxy/stats/summary --request-timeout=30s
	kubectl delete pod reader late --timeout=120s
	eventually prints '^1$' nfs_mounts
	start_reader waiting

	on 1 'systemctl start nfs-server'
	for n in 1 2; do writes "$n"; done
	[ "$(writers)" = "$before" ]
	await_ready pod/waiting
	kubectl delete pod waiting --timeout=120s
	eventually prints '^1$' nfs_mounts
}

# A writer has data that the kernel cannot deliver, so it cannot be killed. Its pod has to stay, and to say why.
step_stuck() {
	local pod
	pod=$(kubectl get pods -l app=writer --field-selector spec.nodeName=machine-2 -o name)
	stop_nfs
	kubectl delete "$pod" --wait=false
	eventually prints 'FailedKillPod.*NFS server' kubectl events --for "$pod"
	pod_comes_and_goes 2
	on 1 'systemctl start nfs-server'
	kubectl wait "$pod" --for=delete --timeout=300s
	eventually prints Running kubectl get pods -l app=writer --field-selector spec.nodeName=machine-2
	writes 2
}

is_off() { ! kill -0 "${qemu[$1]:?}"; }

# The writer cannot be killed, so systemd's own timeouts pass.
step_shutdown() {
	local began
	stop_nfs
	began=$SECONDS
	on 2 'systemctl poweroff' || true # the connection may end first
	eventually is_off 2 || eventually is_off 2
	echo "     the shutdown took $((SECONDS - began)) s" >&3
	on 1 'rm /srv/export/machine-2; systemctl start nfs-server'
	power_on 2
	writes 2
	step_collector
}

# holt down cuts a host off first, so the host's writer can never deliver its last lines.
step_local_cluster() {
	kubectl delete daemonset writer --cascade=foreground --timeout=120s
	tar -c bin/kubectl e2e/vm/drivers.yaml | on 2 'tar -x
		holt up --servers 1 --agents 1 --images bin/images --kubeconfig local
		bin/kubectl --kubeconfig local create --validate=false -f e2e/vm/drivers.yaml'
	eventually on 1 'test -s /srv/export/agent-1'
	stop_nfs
	on 2 'timeout 120 holt down'
	prints '^0$' nfs_mounts
	on 1 'systemctl start nfs-server'
}

step_reset() {
	start_reader reader
	await_ready pod/reader
	on 1 'systemctl stop nfs-server'
	on 2 'systemctl stop holt@agent' # which leaves the dead mount to the reset
	prints '^1$' nfs_mounts
	on 2 'timeout 200 holt reset --yes --force'
	prints '^0$' nfs_mounts
	on 2 'for path in /var/lib/holt /var/lib/kubelet /var/log/pods /var/log/containers; do [ ! -e $path ]; done'
	on 1 'test -s /srv/export/machine-1; test -s /srv/export/machine-2'
}
