#!/usr/bin/env bash
# unpack.sh RELEASE FOLDER PACKAGE,... is debian.sh for arm64. It runs no program of that architecture: it only unpacks
# the packages, and does what the tests need of their scripts. systemd adds its users at the first boot.
# The kernel has pages of 16 KiB, as on a Raspberry Pi 5. Debian has that kernel since trixie.
set -euo pipefail
release=$1 root=$2 packages=$3
# shellcheck disable=SC2016 # apt expands it
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
unshare --mount mmdebstrap --quiet --variant=extract --architectures=arm64 --include='?essential' \
	--include="systemd-sysv,udev,dbus,openssh-server,iproute2,procps,curl,busybox-static,linux-image-arm64-16k,$packages" \
	"$release" "$root" "${mirror:?apt knows no Debian mirror: run apt-get update}"
cd "$root"

cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
cp usr/share/openssh/sshd_config etc/ssh/
ssh-keygen -q -t ed25519 -N '' -C '' -f etc/ssh/ssh_host_ed25519_key
mkdir -p usr/local/bin srv var/log/journal etc/systemd/system/{multi-user,network-online}.target.wants
ln -s /usr/lib/systemd/system/{ssh,systemd-networkd}.service etc/systemd/system/multi-user.target.wants/
ln -s /usr/lib/systemd/system/systemd-networkd-wait-online.service etc/systemd/system/network-online.target.wants/
for unit in systemd-hwdb-update serial-getty@ttyAMA0; do ln -s /dev/null "etc/systemd/system/$unit.service"; done
rm -rf var/run etc/hostname
ln -s /run var/run
truncate -s 0 etc/resolv.conf etc/machine-id var/lib/dpkg/status

# The initrd loads the drivers of the disk, in the order of their dependencies.
kernel=$(ls usr/lib/modules)
depmod --basedir . "$kernel"
mkdir -p initrd/{dev,root}
cp usr/bin/busybox initrd/
n=10
for module in $(modprobe --dirname . --set-version "$kernel" --show-depends --all virtio_pci virtio_blk crc32c_generic ext4 |
	awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
	n=$((n + 1))
	xz -dcf "$module" >"initrd/$n.ko"
done
install /dev/stdin initrd/init <<'END'
#!/busybox sh
for module in /*.ko; do /busybox insmod "$module"; done
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /root
exec /busybox switch_root /root /sbin/init
END
(cd initrd && find . | cpio --quiet -o -H newc) >"boot/initrd.img-$kernel"
rm -r initrd
