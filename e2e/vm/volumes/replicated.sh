# shellcheck shell=bash disable=SC2016,SC2154 # the machine expands the quoted commands; tools.sh and machine.sh set the variables
# Steps with the class replicated that an operator plans.

: "${work:?}" # from run.sh

# hand_over drains the primary's machine, and waits for writes on the standby's.
hand_over() {
	local from to
	from=$(primary) to=$(standby)
	start_clock
	kubectl drain "machine-$from" --timeout=300s
	writes "$to"
	kubectl uncordon "machine-$from"
}

step_drain() {
	start_writer drain StatefulSet replicated
	hand_over
	say "a drain paused the writes for $(longest_pause)"
	is_healthy
	end_writer
}

step_growth() {
	start_writer growth Deployment replicated
	grow 128
	eventually is_healthy
	hand_over
	on "$(primary)" "cd $(pod_folder); fallocate -l 85M room"
	end_writer
}

# The restored volume must have each write that was acknowledged before the volume snapshot was asked for.
step_snapshot() {
	local before
	holt volume install-snapshots
	create class NAME=pausing COPIES=2 FS=ext4
	start_writer snapshot Deployment pausing
	eventually is_healthy
	before=$(acks)
	eventually create snapshot NAME=snapshot
	kubectl wait volumesnapshot/snapshot --for='jsonpath={.status.readyToUse}=true' --timeout=300s
	writes
	start_writer restored Deployment replicated 64Mi '{apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: snapshot}'
	(($(sed -n 's/.* found .*://p' "$work/ledger/restored.log") >= before))
	hand_over
	kubectl delete volumesnapshot snapshot --timeout=300s
	end_writer
}

# An archive fills a new volume on one node, and the other node reads it.
step_archive() {
	name=archive
	create claim "NAME=$name" CLASS=replicated SIZE=64Mi SOURCE=null
	tar -c -C e2e/vm volumes | holt volume import "$name" - --node machine-1
	use_claim "$name"
	eventually is_healthy
	switch_off 1
	eventually prints '^2$' primary
	mkdir -p "$work/exported"
	holt volume export "$name" - | tar -x -C "$work/exported"
	diff -r e2e/vm/volumes "$work/exported/volumes"
	switch_on 1
	eventually is_healthy
	remove_volumes
}

# undisturbed COMMAND... succeeds if the writer runs through the command, and no copy becomes Stale.
undisturbed() {
	local counter
	counter=$(record '{.spec.mirror.counter}')
	start_clock
	"$@"
	writes
	prints '^1$' writer_count
	prints "^$counter\$" record '{.spec.mirror.counter}'
	is_healthy
	say "the longest pause was $(longest_pause)"
}

restart_agents() {
	for n in 1 2; do
		on "$n" 'systemctl restart holt@agent; systemctl kill --kill-whom=main -s KILL holt@agent; sleep 1; systemctl start holt@agent'
	done
}

# The handler waits for an absent agent, so the writes go on when the agent is back.
step_restart() {
	local n
	start_writer restart Deployment replicated
	undisturbed restart_agents
	n=$(standby)
	kubectl cordon "machine-$n"
	on $((3 - n)) 'systemctl stop holt@agent'
	switch_off "$n"
	is_silent 20
	on $((3 - n)) 'systemctl start holt@agent'
	writes
	switch_on "$n"
	kubectl uncordon "machine-$n"
	eventually is_healthy
	end_writer
}

step_upgrade() {
	start_writer upgrade StatefulSet replicated
	cat bin/holt - <<<"the release of $(now)" >"$work/next"
	undisturbed holt upgrade --to "$work/next" --timeout 3m
	for n in 1 2; do runs "$n" "$work/next" agent; done
	end_writer
}

step_reboot() {
	local n role before began
	start_writer reboot StatefulSet replicated
	for role in primary standby; do
		n=$($role) began=$SECONDS
		start_clock
		before=$(boot_id "$n")
		on "$n" 'systemctl reboot' || true # the connection may end first
		eventually booted_since "$n" "$before"
		eventually is_healthy
		writes
		say "the reboot of the $role took $((SECONDS - began)) s, and paused the writes for $(longest_pause)"
	done
	end_writer
}

# wireguard_bytes counts what machine 1 has sent and received through WireGuard.
wireguard_bytes() { on 1 'ip -s -j link show type wireguard' | grep -oE '"bytes":[0-9]+' | awk -F: '{ sum += $2 } END { print sum }'; }

step_wireguard() {
	local before n
	for n in 1 2; do on "$n" 'echo "wireguard: true" >>/etc/holt/agent.yaml; sync; systemctl restart holt@agent'; done
	start_writer wireguard Deployment replicated
	prints '^10\.42\.[0-9.]+ 10\.42\.[0-9.]+$' record '{.spec.copies[*].address}'
	before=$(wireguard_bytes)
	dirty "$(primary)" 8
	(($(wireguard_bytes) > before + 8000000))
	undisturbed restart_agents
	lose_primary
	end_writer
	for n in 1 2; do on "$n" 'sed -i /^wireguard:/d /etc/holt/agent.yaml; sync; systemctl restart holt@agent'; done
}

set_encryption() { kubectl -n kube-system patch configmap holt-network --patch "{\"data\": {\"encryption\": \"$1\"}}"; }

# encryptions prints one line with the encryption of all volumes.
encryptions() { kubectl get volumecopies -o 'jsonpath={.items[*].metadata.annotations.volumes\.holt\.dev/encryption}{"\n"}'; }

# encryptions_are REGEXP also adds what it sees to a log.
encryptions_are() { encryptions | tee -a "$work/encryptions.log" | grep -qE "$1"; }

all_are_healthy() { prints '^(Current ?)+$' kubectl get volumecopies -o 'jsonpath={.items[*].spec.copies[*].state}'; }

# placement prints what a failover or a restart of a pod would change.
placement() {
	kubectl get volumecopies -o 'jsonpath={.items[*].spec.mirror.primary} {.items[*].spec.copies[*].id} '
	kubectl get pods -o 'jsonpath={.items[*].metadata.uid} {.items[*].status.containerStatuses[*].restartCount}'
}

# Two volumes follow the cluster's setting while their pods write. The machines have private addresses, so the setting is always.
step_encryption() {
	local before bytes verdict
	start_writer first StatefulSet replicated
	start_writer second Deployment replicated
	prints '^(10\.0\.0\.1[12] ?){4}$' kubectl get volumecopies -o 'jsonpath={.items[*].spec.copies[*].address}'
	before=$(placement)
	: >"$work/encryptions.log"
	start_clock

	# A firewall that keeps DRBD out of the tunnel degrades one volume, which then returns to its old connection.
	cut_off 1 'ip @addr 10.42.0.0/16 tcp dport 17000-19999'
	set_encryption always
	eventually encryptions_are '^ ?failed ?$'
	eventually all_are_healthy
	prints 'could not connect through WireGuard' explain status
	heal 1
	kubectl annotate volumecopies --all volumes.holt.dev/encryption-

	eventually encryptions_are '^on on$'
	fails grep 'switching switching' "$work/encryptions.log"
	all_are_healthy
	for name in first second; do
		writes
		prints '^1$' writer_count
		say "$name: the longest pause was $(longest_pause)"
	done
	[ "$(placement)" = "$before" ]

	# The volume stays in sync although DRBD cannot use the network outside the tunnel, and its data passes through WireGuard.
	cut_off 1 'ip @addr 10.0.0.11-10.0.0.13 tcp dport 17000-19999'
	bytes=$(wireguard_bytes)
	undisturbed dirty "$(primary)" 8
	(($(wireguard_bytes) > bytes + 8000000))
	undisturbed restart_agents
	heal 1

	# The standby has every write, and the volumes follow the setting back too.
	lose_primary
	set_encryption auto
	eventually prints '^(10\.0\.0\.1[12] ?){4}$' kubectl get volumecopies -o 'jsonpath={.items[*].spec.copies[*].address}'
	eventually all_are_healthy
	name=first
	restart_writer
	verdict=$(ledger judge "$work/ledger/$name.log")
	say "$name: $verdict"
	name=second
	end_writer
}

add_third() {
	power_on 3
	join 3
}

remove_third() {
	leave 3
	switch_off 3
	unset 'qemu[3]'
}

step_move() {
	local from
	start_writer move Deployment replicated
	add_third
	from=$(standby)
	holt volume move "$name" --from "machine-$from" --to machine-3
	eventually is_healthy
	prints '^3$' standby
	prints '^1$' writer_count
	eventually prints '^$' on "$from" "echo $(image_file)"
	hand_over
	end_writer
	remove_third
}
