#!/usr/bin/env bash
# debian.sh RELEASE FOLDER PACKAGE,... installs Debian for a QEMU machine into a folder, from the mirror that apt uses.
# The system has systemd, sshd, a kernel and the given packages.
set -euo pipefail
release=$1 root=$2 packages=$3
# shellcheck disable=SC2016 # apt expands it
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
# The initrd has only the drivers of the disk, so an emulated machine unpacks it quickly.
# shellcheck disable=SC2016 # mmdebstrap passes the folder to the hook
unshare --mount mmdebstrap --quiet --variant=apt \
	--include="systemd-sysv,udev,dbus,openssh-server,iproute2,procps,curl,linux-image-cloud-amd64,$packages" \
	--setup-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"
		echo MODULES=list >"$1/etc/initramfs-tools/conf.d/small"
		printf "%s\n" virtio_pci virtio_blk ext4 >"$1/usr/share/initramfs-tools/modules.d/disk"' \
	"$release" "$root" "${mirror:?apt knows no Debian mirror: run apt-get update}"

# The system keeps nothing of the host, and each machine makes its own ID.
rm -f "$root/etc/hostname" "$root/var/lib/dbus/machine-id"
truncate -s 0 "$root/etc/resolv.conf" "$root/etc/machine-id"
chroot "$root" systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer
