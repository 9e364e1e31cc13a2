#!/bin/sh
# machine.sh NAME runs in new namespaces. It makes the directories that Holt writes to private, and runs sshd.
set -eu
hostname "$1"
mkdir "$1"
mount -t tmpfs none "$1"
for dir in etc usr/local; do
	layers=$PWD/$1/$dir
	mkdir -p "$layers/upper" "$layers/work"
	mount -t overlay none -o "lowerdir=/$dir,upperdir=$layers/upper,workdir=$layers/work" "/$dir"
done
for dir in run var/lib var/log var/cache; do
	mount -t tmpfs none "/$dir"
done
rm -rf /etc/holt
mkdir -p /run/sshd /run/systemd/system
printf "WORK='%s'\nCGROUP='%s'\n" "$PWD" "$CGROUP" >/run/test.env
install "$SCRIPTS/systemctl.sh" /usr/local/bin/systemctl
/usr/sbin/sshd -D -e -f "$PWD/sshd_config" 2>"$1.sshd"
