#!/bin/sh
# Of the .deb and the .rpm. It restarts nothing: an unattended upgrade could take all servers down at once.
case $1 in abort-*) exit 0 ;; esac
[ ! -d /run/systemd/system ] || systemctl daemon-reload
echo 'To start this version of Holt, run: holt install'
