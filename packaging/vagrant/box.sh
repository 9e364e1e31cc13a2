#!/usr/bin/env bash
# box.sh RELEASE FILE builds a Vagrant box for libvirt on amd64 from Debian's packages. `make vagrant-box` calls it.
# It mounts no disk, so it needs no loop device.
set -euo pipefail
release=$1 box=$(realpath -m "$2")
[ "$(id -u)" = 0 ] || { echo 'make vagrant-box: building a box needs root' >&2; exit 1; }
[ "$(uname -m)" = x86_64 ] || { echo 'make vagrant-box: the box is for amd64, and needs such a host to build it' >&2; exit 1; }
gigabytes=16
work=$box.work root=$box.work/root
echo "making $2 with Debian $release; this takes some minutes"
rm -rf --one-file-system "$work"
mkdir -p "$work"
trap 'rm -rf --one-file-system "$work"' EXIT
"$(dirname "$0")/../../e2e/vm/debian.sh" "$release" "$root" \
	libpam-systemd,sudo,ifupdown,isc-dhcp-client,systemd-timesyncd,ca-certificates,bash-completion,less,nano,grub-pc-bin

# Vagrant logs in with its well-known key, and then replaces that key.
chroot "$root" useradd --create-home --shell /bin/bash vagrant
install -D -m 0600 /usr/share/rubygems-integration/all/gems/vagrant-[0-9]*/keys/vagrant.pub "$root/home/vagrant/.ssh/authorized_keys"
chroot "$root" chown -R vagrant: /home/vagrant
install -m 0440 /dev/stdin "$root/etc/sudoers.d/vagrant" <<<'vagrant ALL=(ALL) NOPASSWD: ALL'

# Each machine makes its own host key.
rm "$root"/etc/ssh/ssh_host_*
echo 'HostKey /etc/ssh/ssh_host_ed25519_key' >"$root/etc/ssh/sshd_config.d/host-key.conf"
cat >"$root/etc/systemd/system/ssh-host-key.service" <<-END
	[Unit]
	Description=Make the SSH host key
	ConditionPathExists=!/etc/ssh/ssh_host_ed25519_key
	Before=ssh.service
	[Service]
	Type=oneshot
	ExecStart=ssh-keygen -q -t ed25519 -N "" -f /etc/ssh/ssh_host_ed25519_key
	[Install]
	WantedBy=ssh.service
END
chroot "$root" systemctl --quiet enable ssh-host-key

printf '%s\n' 'auto lo' 'iface lo inet loopback' 'allow-hotplug eth0' 'iface eth0 inet dhcp' >"$root/etc/network/interfaces"
echo debian >"$root/etc/hostname"
printf '%s\n' '127.0.0.1 localhost' '127.0.0.2 debian' >"$root/etc/hosts"
echo '/dev/vda1 / ext4 defaults 0 1' >"$root/etc/fstab"

# Debian points /vmlinuz and /initrd.img at the newest kernel. QEMU's `-smbios type=11,value=OPTIONS` adds kernel options.
mkdir -p "$root/boot/grub"
cat >"$root/boot/grub/grub.cfg" <<-'END'
	smbios --type 11 --get-string 4 --set options
	linux /vmlinuz root=/dev/vda1 ro console=tty0 console=ttyS0 quiet net.ifnames=0 $options
	initrd /initrd.img
	boot
END
chroot "$root" grub-mkimage --format i386-pc --prefix '(hd0,msdos1)/boot/grub' biosdisk part_msdos ext2 normal linux smbios >"$work/grub"

# GRUB's first sector goes before the partition table, and the rest of GRUB between the table and the partition.
truncate -s "${gigabytes}G" "$work/disk"
sfdisk --quiet "$work/disk" <<<'start=1MiB, type=linux, bootable'
dd status=none conv=notrunc if="$root/usr/lib/grub/i386-pc/boot.img" of="$work/disk" bs=440 count=1
dd status=none conv=notrunc if="$work/grub" of="$work/disk" bs=512 seek=1
mkfs.ext4 -q -F -E offset=1048576 -d "$root" "$work/disk" "$((gigabytes * 1024 - 1))M"

qemu-img convert -O qcow2 "$work/disk" "$work/box.img"
echo "{\"provider\": \"libvirt\", \"format\": \"qcow2\", \"virtual_size\": $gigabytes}" >"$work/metadata.json"
tar -c -f "$work/box" -C "$work" metadata.json box.img
mv "$work/box" "$box"
