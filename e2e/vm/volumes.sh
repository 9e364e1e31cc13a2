# shellcheck shell=bash disable=SC2016,SC2154 # the machine expands the quoted commands; tools.sh and machine.sh set the variables
# Volumes of the classes sized and replicated. The machines run only agents, and this script runs the server.
# Each step begins and ends with machines 1 and 2 up and without a volume, so steps can run alone and in any order.

: "${work:?}" "${here:?}" # from run.sh

for part in tools sized replicated failures adoption backups power_cuts postgres; do
	# shellcheck source=/dev/null # each part is checked by itself
	source "$here/volumes/$part.sh"
done

default_steps() {
	echo contract check sized xfs sized_move \
		failover standby link isolated no_majority last_copy both_reboot accept_loss disk split_brain restore \
		adopt_newer adopt_trashed adopt_single adopt_moved \
		backup restore_in_place \
		growth snapshot archive drain restart upgrade reboot wireguard encryption move replacement power_cuts postgres figures reset
}

# These units only make a boot longer.
for unit in getty@tty1.service getty-static.service modprobe@.service systemd-binfmt.service systemd-pstore.service \
	e2scrub_reap.service {e2scrub_all,xfs_scrub_all,fstrim,dpkg-db-backup}.timer \
	{dev-hugepages,dev-mqueue,sys-kernel-debug,sys-kernel-tracing,sys-kernel-config,sys-fs-fuse-connections}.mount; do
	[[ $quick_kernel == *=$unit* ]] || quick_kernel+=" systemd.mask=$unit"
done

step_install() {
	for n in 1 2; do power_on "$n"; done
	mkdir "$work/ledger"
	ledger collect 10.0.0.1:7000 "$work/ledger" &
	cp bin/holt "$work/holt" # an upgrade replaces it
	start_server
	cp "$work/server/admin.kubeconfig" "$KUBECONFIG"
	join 1 2
}

# hold keeps the machines up for debugging. It reads the scripts anew for each command, and survives a command's failure.
step_hold() {
	local command
	mkfifo "$work/commands"
	say "write commands to $work/commands, such as: steps clean binary failover | kubectl get pods | on 1 dmesg | exit"
	while read -r command <"$work/commands" && [ "$command" != exit ]; do
		(
			trap 'declare -p qemu | sed "s/-A/-gA/" >"$work/machines"' EXIT
			# shellcheck source=/dev/null # this file
			source "$here/volumes.sh"
			eval "$command"
		) >&3 2>&3 &
		if wait $!; then say "done: $command"; else say "FAIL: $command"; fi
		# shellcheck source=/dev/null # the command has written it
		source "$work/machines"
	done
}

steps() { run_steps "$work" "$@"; }

# binary puts a new bin/holt into the server and the running machines.
step_binary() {
	stop_server
	cp --remove-destination bin/holt "$work/holt"
	start_server
	for n in $(running); do
		on "$n" 'cat >/usr/local/bin/holt.new; cd /usr/local/bin; chmod +x holt.new; mv holt.new holt; sync; systemctl restart holt@agent' <bin/holt
	done
}

# clean removes what a failed step has left.
step_clean() {
	is_alive "$(<"$work/server.pid")" || start_server
	for n in 1 2; do is_alive "${qemu[$n]:?}" || power_on "$n"; done
	for n in 1 2; do
		eventually on "$n" 'nft destroy table inet cut; tc qdisc del dev eth0 root || true; systemctl start holt@agent'
		kubectl uncordon "machine-$n"
	done
	for volume in $(holt volume list | sed -n 's/.*(\(pvc-[^)]*\)).* Unclaimed .*/\1/p' | sort -u); do holt volume discard "$volume" --yes; done
	remove_volumes
}

# The tests of what the rules assume of DRBD run against the kernel.
step_contract() { on 1 'cat >mirror.test; chmod +x mirror.test; ./mirror.test -test.run Contract -test.v -drbd' <bin/mirror.test; }

step_check() {
	prints 'replicated' on 1 'holt check || true' # the ports are in use
	on 1 'mv /usr/sbin/drbdsetup /root/'
	on 1 'holt check || true; mv /root/drbdsetup /usr/sbin/' | grep drbd-utils
}

# A reset names the volume that it would destroy, and leaves no device behind.
step_reset() {
	local n
	start_writer reset Deployment replicated
	kubectl delete deployment reset --cascade=foreground
	n=$(standby)
	switch_off $((3 - n))
	kubectl wait "node/machine-$((3 - n))" --for=condition=Ready=Unknown --timeout=60s
	prints "default/reset|$volume" on "$n" 'holt reset --dry-run 2>&1 || true'
	prints "$volume.*: the last copy" on "$n" 'holt reset --dry-run 2>&1 || true'
	switch_on $((3 - n))
	eventually is_healthy
	leave "$n"
	remove_volumes
	join "$n"
}
