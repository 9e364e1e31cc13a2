# shellcheck shell=bash disable=SC2016,SC2154 # the machine expands the quoted commands; tools.sh and machine.sh set the variables
# One step for each failure of a replicated volume.

: "${work:?}" # from run.sh

# lose_primary cuts the primary's power, and returns when the volume is healthy again.
lose_primary() {
	local from to
	from=$(primary) to=$(standby)
	switch_off "$from"
	writes "$to"
	say "$name: from the power cut to the first write on the other machine: $(longest_pause)"
	eventually health_is Degraded
	switch_on "$from"
	eventually is_healthy
}

# lose_standby cuts the standby's power, and returns when the primary writes alone.
lose_standby() {
	local n
	n=$(standby)
	switch_off "$n"
	eventually copy_is "$n" Stale
	writes
}

step_failover() {
	local kind
	for kind in Deployment StatefulSet; do
		start_writer "${kind,,}" "$kind" replicated
		lose_primary
		end_writer
	done
}

# The standby returns, and receives only the changed blocks.
step_standby() {
	local n received
	start_writer standby Deployment replicated
	n=$(standby)
	lose_standby
	say "without the standby, the writes paused for $(longest_pause)"
	eventually health_is Degraded
	dirty $((3 - n)) 4
	switch_on "$n"
	eventually is_healthy
	received=$(on "$n" 'grep -oP " nr:\K[0-9]+" /proc/drbd')
	say "after 4 MiB of changes to 64 MiB, it received $((received / 1024)) MiB"
	((received >= 4096 && received < 32768))
	prints '^1$' writer_count
	hand_over
	end_writer
}

step_link() {
	local n
	start_writer link Deployment replicated
	n=$(standby)
	start_clock
	cut_link "$n"
	eventually copy_is "$n" Stale
	writes
	say "without the link, the writes paused for $(longest_pause)"
	heal "$n"
	eventually is_healthy
	prints '^1$' writer_count
	hand_over
	end_writer
}

# The primary keeps only its peer and the ledger's log. No fence ends a Deployment's pod, so the volume alone has to stop it.
step_isolated() {
	local from to
	start_writer isolated Deployment replicated
	from=$(primary) to=$(standby)
	start_clock
	cut_off "$from" 'ip @addr 10.0.0.0/24 th dport != { 22, 7000, 17000-19999 } th sport != { 22, 7000, 17000-19999 }'
	writes "$to"
	say "the writes paused for $(longest_pause)"
	on "$from" 'pgrep -x ledger'
	heal "$from"
	eventually fails on "$from" 'pgrep -x ledger'
	eventually is_healthy
	hand_over
	end_writer
}

step_no_majority() {
	local n
	start_writer no-majority Deployment replicated
	n=$(standby)
	stop_server
	sleep 20
	writes
	switch_off "$n"
	is_silent 30
	start_server
	writes
	copy_is "$n" Stale
	prints '^1$' writer_count
	switch_on "$n"
	eventually is_healthy
	end_writer
}

# waits_with N starts only the machine N, whose copy must not be served.
waits_with() {
	switch_on "$1"
	is_silent 45
}

# lose_last_copy leaves only the Stale copy running, on the machine $stale.
lose_last_copy() {
	stale=$(standby)
	lose_standby
	switch_off $((3 - stale))
	waits_with "$stale"
	health_is Unavailable
}

step_last_copy() {
	start_writer last-copy Deployment replicated
	lose_last_copy
	switch_on $((3 - stale))
	writes $((3 - stale))
	eventually is_healthy
	end_writer
}

# This step loses writes on purpose, so it also shows that the judge sees a stale copy.
step_accept_loss() {
	local log=$work/ledger/accept-loss.log
	start_writer accept-loss Deployment replicated
	lose_last_copy
	fails holt volume promote "$name" --node "machine-$stale"
	holt volume promote "$name" --node "machine-$stale" --accept-loss
	writes "$stale"
	fails ledger judge "$log" 2>"$work/verdict"
	grep 'lost or stale' "$work/verdict"
	switch_on $((3 - stale))
	eventually is_healthy
	kubectl scale deployment "$name" --replicas=0
	kubectl wait pod -l "app=$name" --for=delete --timeout=300s
	grep " $(tail -n1 "$log" | cut -d' ' -f2) " "$log" >"$log.last" # from here on, nothing may be lost
	mv "$log.last" "$log"
	kubectl scale deployment "$name" --replicas=1
	writes
	hand_over
	end_writer
}

step_both_reboot() {
	local n role
	start_writer both-reboot Deployment replicated
	for role in standby primary; do
		n=$($role)
		switch_off 1 2
		waits_with "$n"
		switch_on $((3 - n))
		writes
		eventually is_healthy
	done

	n=$(primary) # with a Stale peer, the primary need not wait
	lose_standby
	switch_off "$n"
	switch_on "$n"
	writes "$n"
	switch_on $((3 - n))
	eventually is_healthy
	end_writer
}

# The backup says that both copies are Current, and the only running copy is stale.
step_restore() {
	local n
	start_writer restore Deployment replicated
	holt snapshot save "$work/backup" --plain --force
	n=$(standby)
	lose_standby
	switch_off $((3 - n))
	stop_server
	rm -r "$work/server"
	"$work/holt" server restore "$work/backup" --data-dir "$work/server" --name server --bind 10.0.0.1
	start_server
	waits_with "$n"
	health_is Unavailable
	switch_on $((3 - n))
	writes
	eventually is_healthy
	hand_over
	end_writer
}

# Holt causes no split brain, so this step starts a new generation of data on the standby, behind its stopped agent.
step_split_brain() {
	local n port
	start_writer split-brain Deployment replicated
	n=$(standby) port=$(record '{.spec.mirror.port}')
	on "$n" "systemctl stop holt@agent
		drbdsetup disconnect ipv4:10.0.0.1$n:$port ipv4:10.0.0.1$((3 - n)):$port
		drbdsetup new-current-uuid $port"
	eventually copy_is "$n" Stale
	writes
	on "$n" 'systemctl start holt@agent'
	eventually prints '[Ss]plit brain' explain why "pvc/$name"
	writes
	copy_is "$n" Stale
	holt volume promote "$name" --node "machine-$((3 - n))" --accept-loss
	eventually is_healthy
	hand_over
	end_writer
}

# The folder of the disk images is on a device of its own, which begins to fail all requests. A reboot brings an empty disk.
step_disk() {
	local role n folder
	start_writer disk Deployment sized
	folder=$(on "$(writer_machine)" "file=$(image_file); dirname \${file%%$volume*}x")
	remove_volumes
	for role in standby primary; do
		for n in 1 2; do
			on "$n" "systemctl stop holt@agent; truncate -s 1G disk; mkfs.ext4 -qF disk
				dmsetup create disk --table \"0 2097152 linear \$(losetup --find --show disk) 0\"
				mount /dev/mapper/disk $folder; systemctl start holt@agent"
		done
		start_writer "disk-$role" Deployment replicated
		n=$($role)
		start_clock
		on "$n" 'dmsetup wipe_table --force disk'
		eventually copy_is "$n" 'Stale|Retired'
		writes $((3 - n))
		say "when the disk of the $role failed, the writes paused for $(longest_pause)"
		health_is Degraded
		switch_off "$n"
		switch_on "$n"
		eventually is_healthy
		hand_over
		switch_off $((3 - n))
		switch_on $((3 - n))
		eventually is_healthy
		end_writer
	done
}

step_replacement() {
	local n began
	start_writer replacement Deployment replicated
	n=$(standby) began=$SECONDS
	lose_standby
	add_third
	sleep $((began + 540 > SECONDS ? began + 540 - SECONDS : 0))
	copy_is "$n" Stale
	eventually copy_is 3 Current
	say "the copy was replaced after $((SECONDS - began)) s"
	hand_over
	switch_on "$n"
	eventually is_healthy
	eventually prints '^$' on "$n" "echo $(image_file)"
	end_writer
	remove_third
}
