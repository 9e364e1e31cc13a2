# shellcheck shell=bash disable=SC2016,SC2154 # the machine expands the quoted commands; tools.sh and machine.sh set the variables
# Steps that back up and restore volumes of the class replicated.

: "${work:?}" # from run.sh

# enable_backups restarts the server with a directory for backups, and gives the server and the machines restic.
enable_backups() {
	local n
	cp bin/restic "$work/restic"
	for n in 1 2; do on "$n" 'cat >/usr/local/bin/restic; chmod +x /usr/local/bin/restic; sync' <bin/restic; done
	mkdir -p "$work/backups"
	stop_server
	start_server --backup-to "$work/backups"
	eventually holt volume backups -A
}

disable_backups() {
	stop_server
	start_server
	kubectl delete configmap holt-backups -n kube-system
}

# A backup must have each write that was acknowledged before it began, also if the other machine is off.
step_backup() {
	local before lost
	enable_backups
	start_writer backup Deployment replicated
	undisturbed holt volume backup "$name"

	lost=$(primary)
	switch_off "$lost"
	writes $((3 - lost))
	before=$(acks)
	holt volume backup "$name"
	switch_on "$lost"
	eventually is_healthy
	restart_writer
	ledger judge "$work/ledger/$name.log"
	kubectl delete deployment "$name" --cascade=foreground --timeout=300s

	holt volume restore backup --to from-backup
	start_writer_on_claim from-backup Deployment
	(($(sed -n 's/.* found .*://p' "$work/ledger/$name.log") >= before))
	eventually is_healthy
	hand_over
	end_writer
	disable_backups
}

# A volume without a pod is backed up, and a restore in place must reach both copies.
step_restore_in_place() {
	local restored_on
	enable_backups
	name=in-place
	create claim "NAME=$name" CLASS=replicated SIZE=64Mi SOURCE=null
	tar -c -C e2e/vm volumes | holt volume import "$name" - --node machine-1
	use_claim "$name"
	eventually is_healthy
	holt volume backup "$name"

	start_writer_on_claim "$name" Deployment
	kubectl delete deployment "$name" --cascade=foreground --timeout=300s
	holt volume restore "$name" --in-place --yes
	is_healthy

	restored_on=$(primary)
	switch_off "$restored_on"
	eventually prints "^$((3 - restored_on))\$" primary
	mkdir "$work/restored"
	holt volume export "$name" - | tar -x -C "$work/restored"
	diff -r e2e/vm/volumes "$work/restored/volumes"
	test ! -e "$work/restored/records"
	switch_on "$restored_on"
	eventually is_healthy
	remove_volumes
	disable_backups
}
