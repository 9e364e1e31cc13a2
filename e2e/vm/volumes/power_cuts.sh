# shellcheck shell=bash
# Power cuts under a writer. CUTS is their number, and SEED repeats an order of faults.

: "${work:?}" # from run.sh

# The machine boots at once, so its return races with the failover.
cut_primary() { power_cycle "$(primary)"; }

cut_standby() { power_cycle "$(standby)"; }

cut_both() { power_cycle 1 2; }

# The standby takes over before the primary returns.
cut_primary_for_long() {
	local n
	n=$(primary)
	switch_off "$n"
	writes $((3 - n))
	switch_on "$n"
}

# The primary dies while the standby's death has frozen it, or shortly after.
cut_both_in_turn() {
	local n
	n=$(standby)
	switch_off "$n"
	sleep $((RANDOM % 14))
	switch_off $((3 - n))
	switch_on 1 2
}

cut_source_of_resync() { during_resync primary; }

cut_target_of_resync() { during_resync standby; }

power_cycle() {
	switch_off "$@"
	switch_on "$@"
}

# during_resync ROLE cuts the power of a machine while the standby is Joining. A slow link makes the resync last.
during_resync() {
	local source target victim
	source=$(primary) target=$(standby) victim=$($1)
	cut_link "$target"
	dirty "$source" 8
	on "$source" 'tc qdisc add dev eth0 root tbf rate 2mbit burst 32k latency 100ms'
	heal "$target"
	eventually copy_is "$target" Joining
	sleep $((RANDOM % 3))
	switch_off "$victim"
	copy_is "$target" 'Joining|Stale'
	[ "$victim" = "$source" ] || on "$source" 'tc qdisc del dev eth0 root'
	switch_on "$victim"
}

step_power_cuts() {
	local faults=(primary standby both primary_for_long both_in_turn source_of_resync target_of_resync)
	local seed=${SEED:-$SRANDOM} left=() count fault began i
	say "seed $seed"
	RANDOM=$seed
	start_writer power-cuts Deployment replicated
	for ((count = 1; count <= ${CUTS:-30}; count++)); do
		((${#left[@]})) || left=("${faults[@]}") # each fault has its turn in each round
		i=$((RANDOM % ${#left[@]})) began=$SECONDS
		fault=${left[i]} left=("${left[@]:0:i}" "${left[@]:i+1}")
		"cut_$fault"
		writes
		eventually is_healthy
		say "$count: ${fault//_/ } ($((SECONDS - began)) s)"
		(($(writer_count) == 1)) || ledger judge "$work/ledger/${name:?}.log"
	done
	hand_over
	kubectl delete deployment "$name" --cascade=foreground --timeout=300s
	eventually copies_are_equal
	create writer "NAME=$name" KIND=Deployment
	writes
	end_writer
}

copies_are_equal() {
	local command
	command="set -o pipefail; dd if=$(image_file) bs=1M iflag=direct status=none | cksum"
	prints "^$(on 1 "$command")\$" on 2 "$command"
}
