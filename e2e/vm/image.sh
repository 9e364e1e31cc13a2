#!/usr/bin/env bash
# image.sh RELEASE FOLDER PACKAGE,... ARCH makes a disk, a kernel, an initrd and an ssh key from the Debian mirror that apt uses.
set -euo pipefail
release=$1 out=$2 packages=$3 arch=$4
root=$out/root
echo "making a disk with Debian $release in $out; this takes some minutes, once"
rm -rf --one-file-system "$out"
mkdir -p "$out"
if [ "$arch" = arm64 ]; then
	"$(dirname "$0")/unpack.sh" "$release" "$root" "$packages"
else
	"$(dirname "$0")/debian.sh" "$release" "$root" "$packages"
	chroot "$root" systemctl --quiet enable systemd-networkd
fi

ssh-keygen -q -t ed25519 -N '' -C '' -f "$out/key"
install -D -m 0600 "$out/key.pub" "$root/root/.ssh/authorized_keys"
echo 'UsePAM no' >"$root/etc/ssh/sshd_config.d/quick.conf"
for n in 1 2 3; do
	printf '%s\n' '[Match]' "MACAddress=52:54:00:00:00:0$n" '[Network]' "Address=10.0.0.1$n/24" Gateway=10.0.0.1 \
		LinkLocalAddressing=no >"$root/etc/systemd/network/machine-$n.network"
done
mv "$root"/boot/vmlinuz-* "$out/kernel"
mv "$root"/boot/initrd.img-* "$out/initrd"
mkfs.ext4 -q -d "$root" "$out/disk.new" 8G
rm -rf --one-file-system "$root"
mv "$out/disk.new" "$out/disk"
