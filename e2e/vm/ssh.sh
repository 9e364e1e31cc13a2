# shellcheck shell=bash
# Three machines get Holt from the archive with holt install --ssh, as in docs/start/ssh.md. This script is the laptop.

: "${work:?}" "${image:?}" "${dist_holt:?}" # from run.sh

default_steps() { echo example kernel_wireguard power_cut; }

# prepare_laptop unpacks the client, and gives it an ssh whose configuration has an alias for each machine.
prepare_laptop() {
	mkdir "$work/laptop"
	tar -x -f bin/dist/holt-*-amd64.tar.gz -C "$work/laptop" --strip-components 1
	for n in 1 2 3; do printf '%s\n' "Host vm$n" "HostName 10.0.0.1$n"; done >"$work/ssh_config"
	printf '%s\n' 'Host *' "IdentityFile $image/key" "UserKnownHostsFile $work/known_hosts" 'StrictHostKeyChecking accept-new' \
		'BatchMode yes' >>"$work/ssh_config"
	printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v ssh)" "$work/ssh_config" >"$work/laptop/ssh"
	chmod +x "$work/laptop/ssh"
	PATH=$work/laptop:$PATH
}

# start_install runs the command in the background.
start_install() {
	holt install --ssh root@vm1,root@vm2,root@vm3 --from bin/dist/holt-*-amd64.tar.gz --user ann --yes &
	installer=$!
}

# await_configuration N returns as soon as the installation has written a machine's configuration, which is before the machine joins.
await_configuration() {
	until on "$1" 'timeout 20 sh -c "until [ -e /etc/holt/server.yaml ]; do sleep 0.2; done"'; do kill -0 "$installer"; done
}

step_install() {
	for n in 1 2 3; do power_on "$n"; done
	prepare_laptop
	for n in 1 2 3; do eventually on "$n" true; done

	echo 'The user interrupts the first run.'
	start_install
	await_configuration 2
	kill "$installer"
	if wait "$installer"; then return 1; fi
	on 2 'flock /run/systemd/system true' # waits for the machine's own holt install to exit

	echo 'A machine loses power during the second run.'
	start_install
	await_configuration 3
	power_off 3
	power_on 3
	if wait "$installer"; then return 1; fi
	eventually on 3 true

	start_install
	wait "$installer"
	for n in 1 2 3; do
		node_is_ready "$n"
		runs "$n" "$dist_holt" server
		prints '^$' on "$n" 'find /var/lib -maxdepth 1 -name "holt-install.*"'
		on "$n" 'cat >/srv/whoami.tar; holt image import /srv/whoami.tar' <bin/images/whoami.tar
	done
	prints ann kubectl auth whoami
}

# drop_plain_traffic N makes a machine drop the pod traffic that reaches it unencrypted.
drop_plain_traffic() {
	on "$1" "nft 'add table ip plain; add chain ip plain in { type filter hook prerouting priority -400; }
		add rule ip plain in iifname eth0 ip daddr 10.42.0.0/16 drop; add rule ip plain in udp dport 4789 drop'"
}

is_encrypted() { prints '^2$' on "$1" 'ip -4 route show dev wg-holt | grep -c via'; }

# The other tests of the changeover have only the WireGuard in userspace.
step_kernel_wireguard() {
	start_load ask_each 1 2 3
	on 1 'holt kubectl -n kube-system patch configmap holt-network --patch "{\"data\": {\"encryption\": \"always\"}}"'
	for n in 1 2 3; do eventually is_encrypted "$n"; done
	for n in 1 2 3; do drop_plain_traffic "$n"; done
	for n in 1 2 3; do
		prints ' wireguard ' on "$n" 'ip -details link show wg-holt'
		all_answer "$n"
	done
	stop_load 'the change to WireGuard'
}

# The kubeconfig has a context for each server, and the machine comes back with encryption.
step_power_cut() {
	power_off 1
	eventually kubectl --context holt-2 label namespace default written=yes --request-timeout=20s
	power_on 1
	eventually node_is_ready 1
	drop_plain_traffic 1
	eventually is_encrypted 1
	eventually all_answer 1
}
