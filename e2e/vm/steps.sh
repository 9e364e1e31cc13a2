# shellcheck shell=bash
# What the tests with QEMU and with Vagrant share: the runner of their steps, assertions, and kernel options.

# These options spare the emulator work. With random addresses it translates each library anew for each process.
# shellcheck disable=SC2034 # the scripts that start machines use it
quick_kernel='norandmaps mitigations=off init_on_alloc=0 cryptomgr.notests systemd.ssh_auto=no systemd.mask=serial-getty@ttyS0.service'

exec 3>&1 # a step's own output goes to its log

# run_steps FOLDER STEP... calls the function step_STEP for each step, with a log in the folder.
run_steps() {
	local began
	for step in "${@:2}"; do
		began=$SECONDS
		"step_$step" >"$1/$step.log" 2>&1
		echo "ok   $step ($((SECONDS - began)) s)"
	done
}

# report_failure FOLDER shows the end of the current step's log.
report_failure() {
	echo "FAIL ${step:-before the first step}; the logs are in $1" >&3
	[ -z "${step:-}" ] || tail -n 20 "$1/$step.log" >&3
}

# eventually COMMAND... repeats a command until it succeeds, for longest_wait seconds or five minutes.
eventually() {
	local end=$((SECONDS + ${longest_wait:-300}))
	until "$@"; do
		((SECONDS < end)) || { echo "never succeeded: $*"; return 1; }
		sleep 2
	done
}

# prints REGEXP COMMAND... succeeds if the command does, and its output matches.
prints() {
	local out
	out=$("${@:2}") && [[ $out =~ $1 ]] && return
	echo "${*:2} printed \"$out\", want $1"
	return 1
}

# pods_answer COUNT COMMAND... repeats a request to the example, and succeeds if so many different pods answer.
pods_answer() { [ "$(for _ in {1..15}; do "${@:2}" || break; done | grep -oE 'whoami-[a-z0-9-]+' | sort -u | wc -l)" = "$1" ]; }
