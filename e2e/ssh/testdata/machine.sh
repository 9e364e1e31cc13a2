#!/bin/sh
# machine.sh NAME runs in new namespaces. It makes the directories that Holt writes to private, and runs sshd.
set -eu
name=$1
shift
hostname "$name"
mkdir "$name"
mount -t tmpfs none "$name"
for dir in etc usr/local; do
	layers=$PWD/$name/$dir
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
id sshd >/dev/null 2>&1 || echo 'sshd:x:65533:65534::/run/sshd:/usr/sbin/nologin' >>/etc/passwd
# Since OpenSSH 9.8, sshd runs other programs for each login.
for option in Session Auth; do
	program=$OPENSSH/usr/lib/openssh/sshd-$(echo $option | tr '[:upper:]' '[:lower:]')
	[ ! -e "$program" ] || set -- "$@" -o "Sshd${option}Path=$program"
done
"$OPENSSH/usr/sbin/sshd" -D -e -f "$PWD/sshd_config" "$@" 2>"$name.sshd"
