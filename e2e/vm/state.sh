# shellcheck shell=sh
# Prints what holt reset has to restore. It runs in the machine. Logs and the records of dpkg and systemd are left out.
find /etc /usr/bin /usr/local /usr/lib/systemd /usr/share/doc /var /root /tmp -xdev \
	\( -path /var/log -o -path /var/backups -o -path /var/lib/dpkg -o -path /var/lib/systemd -o -name 'systemd-private-*' \) -prune \
	-o -type d -printf '%p %m\n' -o -printf '%p %m %s %l\n' | sort
find /run /sys/fs/cgroup -name '*holt*' -prune
ip -brief address
ip route show table all
ip rule
ip -6 rule
nft list ruleset
findmnt --raw --output TARGET | grep -v '^/run/credentials\|binfmt_misc' | sort
sysctl net.ipv4.ip_forward net.ipv6.conf.all.forwarding
systemctl list-units --all --plain --no-legend 'holt*'
pgrep -l 'holt|whoami|toolbox' || true
