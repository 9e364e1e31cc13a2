# shellcheck shell=bash
# Requests that go on during a step.

: "${work:?}" # from run.sh

# start_load COMMAND... repeats a command in the background.
start_load() {
	rm -f "$work/stop"
	until [ -e "$work/stop" ]; do
		if "$@" >/dev/null; then echo answered; else echo "lost at $(date +%T)"; fi
		sleep 0.2
	done >"$work/load.log" &
	load=$!
}

# stop_load EVENT fails if the command has ever failed.
stop_load() {
	touch "$work/stop"
	wait "$load"
	if grep lost "$work/load.log"; then return 1; fi
	echo "     $1: $(grep -c answered "$work/load.log") rounds of requests, none lost" >&3
}

# ask_each N... requests the example through each of the machines.
ask_each() {
	local machine
	for machine; do ask "$machine" || return; done
}

# connect N opens a connection to the example through a machine's node port.
connect() {
	exec 4<>"/dev/tcp/10.0.0.1$1/30080"
	still_connected
}

# still_connected sends a request over that connection.
still_connected() {
	printf 'GET / HTTP/1.1\r\nHost: whoami\r\n\r\n' >&4 && timeout 60 grep -m1 whoami- <&4
}
