# shellcheck shell=bash disable=SC2016,SC2154 # the machine expands the quoted commands; tools.sh and machine.sh set the variables
# Steps in which a replicated volume loses its record, or gets an outdated one, and holt volume adopt brings it back.
# Each step keeps one log from its first writer to its last, so the judge finds any write that an adoption has lost.

: "${work:?}" # from run.sh

save_backup() { holt snapshot save "$work/backup" --plain --force; }

restore_backup() {
	holt snapshot restore "$work/backup" --yes
	eventually kubectl get --raw /readyz
}

stop_writer() { kubectl delete deployment "$name" --cascade=foreground --timeout=300s; }

# resume_writer starts a writer on the adopted claim, and keeps the log.
resume_writer() {
	create writer "NAME=$name" KIND=Deployment
	writes
	eventually is_healthy
}

# rows HEALTH prints the rows of the volume in holt volume list that have this health, each as one line of JSON.
rows() { holt volume list -o json | sed 's/},{/}\n{/g' | grep -F "\"volume\":\"$volume\"" | grep -F "\"health\":\"$1\"" || true; }

# has_rows COUNT HEALTH
has_rows() { [ "$(rows "$2" | wc -l)" = "$1" ]; }

# follow_advice HEALTH [FLAG...] runs the command of the first such row.
follow_advice() {
	local advice
	read -ra advice <<<"$(rows "$1" | sed -n '1s/.*"command":"\([^"]*\)".*/\1/p')"
	[ "${advice[*]:0:3}" = 'holt volume adopt' ] || { echo "the advice is \"${advice[*]}\""; return 1; }
	holt "${advice[@]:1}" "${@:2}"
}

# leave_first_behind stops the writer while machine 2 has writes that machine 1 lacks, and leaves machine 1 off. An adoption
# names machine 1 as the primary, so only DRBD's comparison of the replicas can save those writes.
leave_first_behind() {
	[ "$(primary)" = 2 ] || hand_over
	eventually is_healthy
	lose_standby
	stop_writer
}

step_adopt_newer() {
	save_backup
	start_writer adopt-newer Deployment replicated
	leave_first_behind
	restore_backup
	switch_on 1
	eventually has_rows 2 Unclaimed
	follow_advice Unclaimed
	resume_writer
	hand_over
	end_writer
}

step_adopt_trashed() {
	start_writer adopt-trashed Deployment replicated
	leave_first_behind
	kubectl delete pvc "$name" --timeout=300s
	eventually has_rows 1 Trashed
	switch_on 1
	eventually prints '^$' kubectl get pv,volumecopies -o name
	eventually has_rows 2 Trashed
	follow_advice Trashed
	resume_writer
	hand_over
	end_writer
}

# The replica that is left has never been the primary, and has every write.
step_adopt_single() {
	local erased kept
	start_writer adopt-single Deployment replicated
	erased=$(primary) kept=$(standby)
	stop_writer
	kubectl delete pvc "$name" --timeout=300s
	eventually prints '^$' kubectl get pv,volumecopies -o name
	eventually has_rows 2 Trashed
	holt volume trash empty "$volume" --node "machine-$erased" --yes
	eventually has_rows 1 Trashed
	fails follow_advice Trashed 2>"$work/verdict"
	grep -e --accept-loss "$work/verdict"
	has_rows 1 Trashed
	follow_advice Trashed --accept-loss
	prints "^$kept\$" primary
	resume_writer
	hand_over
	end_writer
}

# The backup has machine 3, but not the replica that has moved there. That replica has the latest writes.
step_adopt_moved() {
	local from stayed
	start_writer adopt-moved Deployment replicated
	add_third
	from=$(standby) stayed=$(primary)
	stop_writer
	save_backup
	holt volume move "$name" --from "machine-$from" --to machine-3
	eventually is_healthy
	eventually prints '^$' on "$from" "echo $(image_file)"
	resume_writer
	[ "$(primary)" = 3 ] || hand_over
	eventually is_healthy
	lose_standby
	stop_writer
	restore_backup
	switch_on "$stayed"
	eventually has_rows 1 Unclaimed
	eventually prints "machine-$from has failed" rows Unavailable
	follow_advice Unavailable
	prints "^(machine-3 machine-$stayed|machine-$stayed machine-3)\$" record '{.spec.copies[*].node}'
	resume_writer
	hand_over
	end_writer
	remove_third
}
