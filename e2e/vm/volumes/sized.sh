# shellcheck shell=bash
# Steps with the class sized, for what a local cluster cannot show: ext4 that grows while mounted, and a real power cut.

# writer_machine prints the machine of the last report.
writer_machine() { tail -n1 "${work:?}/ledger/${name:?}.log" | cut -d' ' -f3 | tr -dc 0-9; }

writer_count() { grep -c ' start$' "$work/ledger/$name.log"; }

# grow MB raises the claim's request, and checks that the running writer gets the room.
grow() {
	local writers
	writers=$(writer_count)
	kubectl patch pvc "$name" -p "{\"spec\": {\"resources\": {\"requests\": {\"storage\": \"$1Mi\"}}}}"
	kubectl wait "pvc/$name" --for="jsonpath={.status.capacity.storage}=$1Mi" --timeout=300s
	on "$(writer_machine)" "cd $(pod_folder); df -m .; fallocate -l $(($1 * 2 / 3))M room; rm room"
	writes
	prints "^$writers\$" writer_count
}

# grows_and_survives CLASS MB doubles a volume, and cuts the power of its machine.
grows_and_survives() {
	local n
	start_writer "$1" StatefulSet "$1" "$2Mi"
	n=$(writer_machine)
	prints 'No space left' on "$n" "cd $(pod_folder); fallocate -l $2M room 2>&1 || rm room"
	restart_writer # the full volume may have ended it
	grow $(($2 * 2))
	switch_off "$n"
	switch_on "$n"
	writes "$n"
	end_writer
}

step_sized() { grows_and_survives sized 64; }

step_xfs() {
	create class NAME=xfs COPIES=1 FS=xfs
	grows_and_survives xfs 320
}

step_sized_move() {
	local to
	start_writer sized-move Deployment sized
	to=$((3 - $(writer_machine)))
	fails holt volume move "$name" --to "machine-$to"
	kubectl scale deployment "$name" --replicas=0
	kubectl wait pod -l "app=$name" --for=delete --timeout=300s
	holt volume move "$name" --to "machine-$to"
	kubectl scale deployment "$name" --replicas=1
	writes "$to"
	end_writer
}
