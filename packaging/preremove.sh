#!/bin/sh
# Of the .deb ("remove") and the .rpm ("0"). Without the program, nothing could end the pods or leave the cluster.
case $1 in remove | 0) ;; *) exit 0 ;; esac
if [ ! -e /usr/local/bin/holt ] && systemctl --quiet is-active holt@server holt@agent 2>/dev/null; then
	echo 'Holt runs on this machine. First run holt reset, which lists the data that it deletes, and asks.' >&2
	exit 1
fi
