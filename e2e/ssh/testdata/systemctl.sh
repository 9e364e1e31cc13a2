#!/bin/sh
# Stands in for the calls of systemctl that holt install makes. If /run/stall exists, the next start hangs instead.
set -eu
# shellcheck source=/dev/null
. /run/test.env

case $1 in
enable) touch "/run/$2.enabled" ;;
is-enabled) [ -e "/run/$2.enabled" ] ;;
is-active) [ -e "/run/$2.pid" ] ;;
show) cat "/run/$4.pid" ;;
start | restart)
	if [ -e /run/stall ]; then
		mv /run/stall "$WORK/stalled"
		exec sleep 600
	fi
	[ ! -e "/run/$2.pid" ] || { echo "$2 was started twice"; exit 1; }
	role=${2#holt@}
	flag=--cgroup-root=/$CGROUP/$(hostname)
	if [ "$role" = server ]; then
		echo "cgroup-root: ${flag#*=}" >/run/agent.yaml
		flag=--agent-config=/run/agent.yaml
	fi
	setsid /usr/local/bin/holt "$role" --config "/etc/holt/$role.yaml" "$flag" >"$WORK/$(hostname).log" 2>&1 </dev/null &
	echo $! >"/run/$2.pid"
	until [ -e /var/lib/holt/agent/cluster.json ]; do
		kill -0 $!
		sleep 0.2
	done
	;;
esac
