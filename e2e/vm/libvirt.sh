# shellcheck shell=bash
# A libvirt and a Vagrant that share nothing with those of the host. They need neither systemd nor KVM.
# The caller has mount, network and PID namespaces of its own. All state is in memory, and ends with these namespaces.

scratch=/run/vagrant
export HOME=$scratch TMPDIR=$scratch VAGRANT_HOME=$scratch/home VAGRANT_DOTFILE_PATH=$scratch/dotfiles
export VAGRANT_CHECKPOINT_DISABLE=1 VAGRANT_DEFAULT_PROVIDER=libvirt LIBVIRT_DEFAULT_URI=qemu:///system

# A nested machine can have a /dev/kvm that does not work, so the processor has to show hardware support too.
if [ -z "${ACCEL:-}" ]; then
	if [ -c /dev/kvm ] && grep -qwE 'vmx|svm' /proc/cpuinfo; then ACCEL=kvm; else ACCEL=tcg; fi
fi

hide_host() {
	ip link set lo up
	# The new /sys shows this namespace's links, and no cgroups.
	umount --recursive --lazy /sys
	mount -t sysfs sysfs /sys
	mount -t tmpfs -o size=8G,mode=755 tmpfs /run
	for folder in /etc /var; do
		mkdir -p "$scratch$folder"/{upper,work}
		mount -t overlay -o "lowerdir=$folder,upperdir=$scratch$folder/upper,workdir=$scratch$folder/work" overlay "$folder"
	done
	mount --no-canonicalize --rbind . "$PWD" # the checkout may be below /var
	# With the host's folders, this libvirtd would start the host's machines.
	for folder in /etc/libvirt /var/{lib,log,cache}/libvirt; do
		mkdir -p "$folder" "$scratch/empty$folder"
		mount --bind "$scratch/empty$folder" "$folder"
	done
	[ "$ACCEL" = kvm ] || [ ! -e /dev/kvm ] || mount --bind /dev/null /dev/kvm
	rm -f /etc/resolv.conf
	touch /etc/resolv.conf
}

# start_libvirt FOLDER starts libvirtd, with its log in the folder.
start_libvirt() {
	hide_host
	# libvirtd looks these names up before it reads qemu.conf.
	groupadd --system --force kvm
	getent passwd libvirt-qemu >/dev/null || useradd --system --user-group libvirt-qemu
	mkdir /var/lib/libvirt/images
	printf '%s\n' 'auth_unix_rw = "none"' 'auth_unix_ro = "none"' >/etc/libvirt/libvirtd.conf
	printf '%s\n' 'user = "root"' 'group = "root"' 'security_driver = "none"' 'dynamic_ownership = 0' 'remember_owner = 0' \
		'cgroup_controllers = []' 'namespaces = []' 'stdio_handler = "file"' >/etc/libvirt/qemu.conf
	libvirtd </dev/null >"$1/libvirtd.log" 2>&1 &
	eventually virsh version

	mkdir "$VAGRANT_HOME"
	[ "$ACCEL" = kvm ] || emulate
}

# Vagrant merges this file into the project's Vagrantfile. It sets one processor: QEMU's emulation of several is not reliable.
emulate() {
	export CPUS=1
	cat >"$VAGRANT_HOME/Vagrantfile" <<-END
		Vagrant.configure("2") do |config|
		  config.vm.boot_timeout = 900
		  config.ssh.connect_timeout = 60
		  config.vm.graceful_halt_timeout = 300
		  # Holt can use up an emulated processor. With the unit's own weight, ssh would then get almost no time.
		  config.vm.provision "shell", inline: <<~SH
		    mkdir -p /etc/systemd/system/holt@.service.d
		    { echo '[Service]'; echo CPUWeight=100; } >/etc/systemd/system/holt@.service.d/emulated.conf
		  SH
		  config.vm.provider "libvirt" do |libvirt|
		    libvirt.driver = "qemu"
		    libvirt.cpu_mode = "custom"
		    libvirt.cpu_model = "Westmere"
		    libvirt.disk_driver cache: "unsafe"
		    libvirt.qemuargs value: "-smbios"
		    libvirt.qemuargs value: "type=11,value=${quick_kernel:?}"
		  end
		end
	END
}
