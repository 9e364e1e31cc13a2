# shellcheck shell=bash disable=SC2016 # the machine's shell expands the quoted commands
# One machine that is server and agent both, with swap.

: "${release:?}" # from run.sh

main_steps='example logs seccomp volumes site push limits series oom refusal agent_restart network firewall reboot local_cluster'

default_steps() { echo "$main_steps"; }

step_install() {
	power_on 1
	eventually on 1 true
	add_swap
	install_by_hand
	start_pods
}

add_swap() { on 1 'fallocate -l 512M /swap; chmod 600 /swap; mkswap /swap; swapon /swap'; }

start_pods() {
	on 1 'for image in bin/images/*.tar; do holt image import $image; done'
	fetch_kubeconfig
	eventually node_is_ready 1
	kubectl apply -f e2e/vm/pods.yaml
	kubectl wait -f e2e/vm/pods.yaml --for=condition=Ready --timeout=300s
}

step_logs() { prints 'listening on' kubectl logs deployment/whoami; }

# The machine's unshare runs in pods. It needs no capability for a user namespace, so only the filter refuses it.
step_seccomp() {
	kubectl apply -f e2e/vm/seccomp.yaml
	kubectl wait pod/seccomp --for=condition=Ready --timeout=300s
	kubectl exec seccomp -c unconfined -- /usr/bin/unshare --user /usr/bin/true
	prints 'unshare failed: Operation not permitted' sh -c '! kubectl exec seccomp -c confined -- /usr/bin/unshare --user /usr/bin/true 2>&1'
	kubectl delete pod seccomp
}

start_stored() {
	kubectl apply -f e2e/vm/stored.yaml
	kubectl wait pod/stored --for=condition=Ready --timeout=300s
}

step_volumes() {
	start_stored
	prints '^hidden$' kubectl exec stored -- toolbox cat /word
	for claim in local sized; do kubectl exec stored -- toolbox write "/$claim/file" kept; done
	kubectl delete pod stored
	start_stored
	for claim in local sized; do prints '^kept$' kubectl exec stored -- toolbox cat "/$claim/file"; done
	kubectl delete -f e2e/vm/stored.yaml
}

# The sites' process has a seccomp filter of its own.
step_site() {
	start_site
	prints 'Seccomp:.2' on 1 'cat /proc/$(cat /sys/fs/cgroup/holt/pods-sites/cgroup.procs)/status'
	kubectl delete -f examples/site/
}

step_push() {
	on 1 'holt push bin/images/whoami-2.tar'
	kubectl run pushed --image=holt.local/default/whoami:2
	kubectl wait pod/pushed --for=condition=Ready --timeout=300s
	kubectl delete pod pushed
}

step_limits() {
	prints '^67108864$' kubectl exec limited -- toolbox cat /sys/fs/cgroup/memory.max
	prints '^50000 100000$' kubectl exec limited -- toolbox cat /sys/fs/cgroup/cpu.max
	prints '^0$' kubectl exec limited -- toolbox cat /sys/fs/cgroup/memory.swap.max
	prints '^0::/$' kubectl exec limited -- toolbox cat /proc/self/cgroup
	[ "$release" = bookworm ] || prints '/memory tmpfs [^ ]*noswap' kubectl exec limited -- toolbox cat /proc/mounts
	prints '^1$' on 1 'cat /sys/fs/cgroup/holt/pods/besteffort/cpu.weight'
	prints '^[0-9]+$' on 1 'cat /sys/fs/cgroup/holt/pods/memory.max'
	on 1 'cd /sys/fs/cgroup; [ $(cat holt@server.service/cpu.weight) -gt $(cat holt/cpu.weight) ]'
	on 1 '! ls -l $(pgrep holt-shim | sed "s,.*,/proc/&/fd,") | grep inotify'
}

has_series() { kubectl get --raw "/api/v1/nodes/$(kubectl get pod limited -o 'jsonpath={.spec.nodeName}')/proxy/metrics/cadvisor" | grep -E "$1"; }

# CI has cgroup v1, whose counters are in other files.
step_series() {
	kubectl exec limited -- toolbox say 20 1000 >/dev/null
	kubectl exec limited -- toolbox write /written text
	on 1 sync
	for series in cpu_cfs_periods_total cpu_cfs_throttled_periods_total memory_cache fs_writes_bytes_total network_transmit_bytes_total; do
		eventually has_series "^container_$series\{.*\} [1-9]"
	done
}

step_oom() {
	kubectl run hog --image=holt.local/toolbox:1 --restart=Never --override-type=strategic \
		--overrides='{"spec":{"containers":[{"name":"hog","resources":{"limits":{"memory":"32Mi"}}}]}}' -- hog 100
	eventually prints OOMKilled kubectl get pod hog
	kubectl delete pod hog
}

pod_reaches_service() { prints whoami- timeout 60 kubectl exec client -- toolbox wget http://whoami/; }

# The kernel has to load the modules that hold a handshake. The open port shows that the proxy has the Service's endpoints.
step_refusal() {
	kubectl create service clusterip half-open --tcp=80:8080 --tcp=81:9
	kubectl set selector service half-open app=whoami
	eventually prints whoami- kubectl exec client -- toolbox wget http://half-open/
	prints 'connect: connection refused' sh -c '! kubectl exec client -- toolbox wget http://half-open:81/ 2>&1'
	kubectl delete service half-open
}

step_agent_restart() {
	local before
	before=$(containers)
	on 1 'kill -KILL $(pgrep -P $(systemctl show -P MainPID holt@server))'
	eventually pod_reaches_service
	on 1 'systemctl stop holt@server; sleep 20; systemctl start holt@server'
	eventually pod_reaches_service
	prints "^$before\$" containers
}

# networkd's drop-in is left out, so that the agent has something to repair.
step_network() {
	for fault in 'networkctl reconfigure eth0' 'systemctl restart systemd-networkd' 'systemctl restart nftables'; do
		on 1 "$fault; sleep 5"
		pod_reaches_service
	done
}

# A forward chain as Docker makes it.
step_firewall() {
	on 1 'nft "table ip filter { chain FORWARD { type filter hook forward priority 0; policy drop; }; }"; sleep 5'
	prints whoami- kubectl exec client -- toolbox wget "http://$(kubectl get pods -l app=whoami -o 'jsonpath={.items[0].status.podIP}'):8080/"
}

step_reboot() {
	reboot_machine 1
	eventually all_answer 1
	prints '^1$' on 1 'cat /sys/fs/cgroup/holt/pods/besteffort/cpu.weight'
	eventually pod_reaches_service # a pod without a controller outlives the reboot
	prints '^NodeShutdown$' kubectl get pod client -o 'jsonpath={.status.containerStatuses[0].lastState.terminated.reason}' # it got its signal
}

step_local_cluster() {
	on 1 'holt up --servers 1 --agents 1 --images bin/images; ip netns add other; holt down'
	prints '^other$' on 1 'ls /run/netns'
	eventually all_answer 1
}
