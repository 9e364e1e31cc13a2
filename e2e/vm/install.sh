# shellcheck shell=bash
# One machine gets Holt in each of the ways of docs/operate/install.md. After each way, holt reset has to restore the machine.

: "${work:?}" "${here:?}" "${dist_holt:?}" # from run.sh

default_steps() { echo archive kubectl console history repeat sockets site_process broken_upgrade upgrade reset deb rpm go_install reset apply reset join; }

# The files wait in /srv, as after a download.
step_install() {
	power_on 1
	eventually on 1 true || eventually on 1 true # a boot can take more than five minutes on a busy host
	tar -c examples -C bin images go-install | on 1 'tar -x -C /srv'
	for kind in tar.gz deb rpm; do on 1 "cat >/srv/holt.$kind" <bin/dist/holt-*-amd64.$kind; done
	state >"$work/state"
}

state() { on 1 sh <"$here/state.sh"; }

# installs COMMAND... types the commands, reports the time until the node is ready, and runs the example.
installs() {
	local start=$SECONDS command
	for command; do on 1 "cd /srv; $command"; done
	fetch_kubeconfig
	eventually node_is_ready 1
	echo "     ${step:?}: a ready node after $# commands and $((SECONDS - start)) s" >&3
	run_example
}

run_example() {
	on 1 'holt image import /srv/images/whoami.tar'
	step_example
}

restored() { state | diff "$work/state" -; }

# A forced reset of a server keeps a copy of the backups' keys, and nothing else.
only_keys_left() {
	on 1 'rm /var/lib/holt/server/keyring-*.json; rmdir /var/lib/holt/server /var/lib/holt'
	restored
}

step_reset() {
	on 1 'holt reset --yes --force'
	only_keys_left
}

step_archive() { installs 'tar -xf holt.tar.gz' 'holt-*-amd64/install.sh'; }

step_kubectl() {
	prints ' Ready ' on 1 'kubectl get nodes'
	prints machine-1 on 1 'holt __complete get node ""'
}

# The command that the installation prints gives a login from another machine.
step_console() {
	local link token
	prints 'sudo holt console --link' cat "$work/archive.log"
	link=$(on 1 'holt console --link')
	token=$(curl -fsS --insecure --json "{\"code\": \"${link#*code=}\"}" "${link%/*}/login/redeem" | grep -oP '"token":"\K[^"]+')
	prints machine-1 curl -fsS --insecure --oauth2-bearer "$token" "${link%/*}/api/v1/nodes"
}

keeps_a_deleted_pod() {
	local pod
	pod=$(kubectl get pods -l app=whoami -o 'jsonpath={.items[0].metadata.name}')
	kubectl delete pod "$pod"
	eventually prints 'listening on' on 1 "holt tail pod/$pod"
	kubectl rollout status deployment/whoami --timeout=300s
}

history_files() { on 1 'find /var/lib/holt -type f \( -path "*/server/history/*" -o -path "*/agent/deleted-logs/*" \) | sort'; }

# The server's flag also reaches the node. The step leaves new files for the reset to remove.
step_history() {
	keeps_a_deleted_pod
	eventually prints 'deleted-logs.*history' history_files
	on 1 'holt install --history=false'
	eventually prints '^$' history_files
	on 1 'holt install --history=true'
	keeps_a_deleted_pod
}

step_repeat() {
	local before
	before=$(main_pid)
	on 1 '/srv/holt-*-amd64/install.sh'
	prints "^$before\$" main_pid
}

# systemd holds the sockets, so requests during a restart wait, and an open connection to a Service stays.
step_sockets() {
	local restart answered=0
	start_site
	prints '^[1-9]' on 1 'systemctl show -P NFileDescriptorStore holt@server'
	connect 1
	on 1 'systemctl restart holt@server' &
	restart=$!
	while kill -0 "$restart" 2>/dev/null; do
		ask_site
		answered=$((answered + 1))
		sleep 0.5
	done
	wait "$restart"
	still_connected
	echo "     $answered requests during the restart, none lost" >&3
}

# The sites' process is confined under systemd and cgroup v2 too, and a request waits for its successor.
step_site_process() {
	local group=/sys/fs/cgroup/holt/pods-sites pid
	pid=$(on 1 "cat $group/cgroup.procs")
	prints 'Uid:.65521.*CapEff:.0+.*NoNewPrivs:.1.Seccomp:.2' on 1 "cat /proc/$pid/status"
	prints '^$' on 1 "ls -AH /proc/$pid/root"
	prints '^[0-9]+$' on 1 "cat $group/memory.max"
	on 1 "kill -KILL $pid"
	ask_site
	prints '^[0-9]+$' on 1 "grep -vx $pid $group/cgroup.procs"
}

upgrade_to() { "$dist_holt" upgrade --kubeconfig "$KUBECONFIG" --to "$@"; }

# This server passes an unknown flag to its agent, so the machine never becomes ready.
step_broken_upgrade() {
	local before
	before=$(on 1 'pgrep whoami')
	LC_ALL=C sed 's,--token-file=/dev/stdin,--token-fail=/dev/stdin,' "$dist_holt" >"$work/broken"
	if upgrade_to "$work/broken" --timeout 15s 2>"$work/refusal"; then return 1; fi
	prints 'not ready within 15s' cat "$work/refusal"
	eventually runs 1 "$dist_holt" server
	eventually all_answer 1
	prints "^$before\$" on 1 'pgrep whoami'
}

# The unit keeps its process, an open connection stays, and new connections wait.
step_upgrade() {
	local before pid
	before=$(on 1 'pgrep whoami') pid=$(main_pid)
	cat "$dist_holt" - <<<'the next release' >"$work/next"
	connect 1
	patience=150 start_load ask 1
	upgrade_to "$work/next" --timeout 3m
	stop_load 'holt upgrade'
	still_connected
	runs 1 "$work/next" server
	prints "^$pid\$" main_pid
	prints "^$before\$" on 1 'pgrep whoami'
}

step_deb() {
	installs 'dpkg -i holt.deb' 'holt install'
	prints 'holt reset' on 1 '! dpkg --remove holt 2>&1'
	on 1 'holt reset --yes --force; dpkg --purge holt'
	only_keys_left
}

# Debian's rpm would keep its database in /root.
step_rpm() {
	local rpm='rpm --dbpath /srv/rpmdb'
	installs "$rpm -U holt.rpm" 'holt install'
	prints 'holt reset' on 1 "! $rpm -e holt 2>&1"
	on 1 "holt reset --yes --force; $rpm -e holt"
	only_keys_left
}

# goinstall.sh has compiled outside of the machine, without seccomp.
step_go_install() {
	installs ': go install' 'go-install/holt install'
	prints 'go install -tags seccomp' on 1 'journalctl -u holt@server | grep seccomp'
	prints 'carries no kubectl' on 1 '! holt get nodes 2>&1'
	kubectl run shared --image=holt.local/whoami:1 --overrides='{"spec":{"shareProcessNamespace":true,"hostUsers":false}}'
	kubectl run confined --image=holt.local/whoami:1 --overrides='{"spec":{"securityContext":{"seccompProfile":{"type":"RuntimeDefault"}}}}'
	kubectl wait pod/shared --for=condition=Ready --timeout=300s
	eventually prints 'built without seccomp' kubectl get pod confined -o 'jsonpath={.status}'
}

step_apply() {
	on 1 'tar -xf /srv/holt.tar.gz -C /srv'
	install_with_manifests '/srv/holt-*-amd64/install.sh'
	fetch_kubeconfig
	on 1 'holt image import /srv/images/whoami.tar'
	repeat_with_manifests '/srv/holt-*-amd64/install.sh'
}

# The server runs beside this script.
step_join() {
	local server token
	"$dist_holt" server --name outside --bind 10.0.0.1 --data-dir "$work/server" &
	server=$!
	eventually cp "$work/server/admin.kubeconfig" "$KUBECONFIG"
	eventually test -s "$work/server/agent-token"
	token=$(<"$work/server/agent-token")
	on 1 "exec /srv/holt-*-amd64/install.sh --join https://10.0.0.1:6443 --token $token"
	eventually prints ' Ready ' kubectl get node machine-1
	prints '^0$' on 1 '{ ps -eww -o args; journalctl -u holt@agent; find /etc/holt /etc/systemd -type f -perm /044 -exec cat {} +; } |
		grep -cFf /etc/holt/token || true'
	on 1 'holt reset --yes --force'
	restored
	kill "$server"
	wait "$server"
}
