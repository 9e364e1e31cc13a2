# shellcheck shell=bash
# Three machines go from release v0.4.0 to this build by install.sh, under load.

: "${work:?}" "${dist_holt:?}" # from run.sh

default_steps() { echo by_script; }

# The release is installed by hand. The server and the agent of a machine have a unit and an address each, and share the binary.
step_install() {
	for n in 1 2 3; do power_on "$n"; done
	for n in 1 2 3; do
		copy_archive "$n"
		on "$n" 'cat >/usr/local/bin/holt; chmod +x /usr/local/bin/holt' <bin/holt-v0.4.0
		git show 3a3559b4:packaging/systemd/holt@.service | on "$n" "cat >/etc/systemd/system/holt@.service
			ip address add 10.0.0.2$n/24 dev eth0
			mkdir /etc/holt
			cd /etc/holt
			printf '%s\n' 'name: server-$n' 'bind: 10.0.0.2$n' 'unreachable-seconds: $restart_seconds' >server.yaml
			[ $n = 1 ] || printf '%s\n' 'join: https://10.0.0.21:6443' 'token-file: /etc/holt/server-token' >>server.yaml
			printf '%s\n' 'node-ip: 10.0.0.1$n' 'join: https://10.0.0.21:6443' 'token-file: /etc/holt/agent-token' >agent.yaml"
	done
	on 1 'systemctl start holt@server; tar -c -C /var/lib/holt/server server-token agent-token' >"$work/tokens.tar"
	for n in 1 2 3; do
		on "$n" 'tar -x -C /etc/holt; systemctl enable --now holt@server; systemctl enable --now holt@agent
			holt image import /srv/whoami.tar' <"$work/tokens.tar"
	done
	fetch_kubeconfig 3
	step_example
}

# An emulated agent needs longer for its restart than pods tolerate by default.
restart_seconds=120

# write NAME creates a ConfigMap as a client that tries each server once. A server may end between commit and answer.
write() {
	local server out
	for server in 1 2 3; do
		out=$(kubectl create configmap "$1" --server "https://10.0.0.2$server:6443" --request-timeout=60s 2>&1) && return
		[[ $out != *'already exists'* ]] || return 0
		echo "$out" >&2
	done
	return 1
}

# write_and_ask N... is one round of the load.
write_and_ask() {
	local name=written-${EPOCHREALTIME/[.,]/}
	write "$name" && echo "configmap/$name" >>"$work/written" && ask_each "$@"
}

# The load asks the other machines, so that its writes go on while connections to the restarting agent wait.
step_by_script() {
	local before
	before=$(containers)
	for n in 1 2 3; do
		patience=150 start_load write_and_ask $((n % 3 + 1)) $(((n + 1) % 3 + 1))
		on "$n" '/srv/holt-*-amd64/install.sh'
		eventually all_answer "$n"
		stop_load "install.sh on machine $n"
	done
	for n in 1 2 3; do
		runs "$n" "$dist_holt" server agent
		kubectl get configmaps --server "https://10.0.0.2$n:6443" -o name | grep written- | diff "$work/written" -
	done
	prints "^$before\$" containers
}
