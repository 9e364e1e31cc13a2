# shellcheck shell=bash disable=SC2016 # the machine's shell expands the quoted commands
# The steps of one.sh on a machine like a Raspberry Pi 5, which gets Holt from the .deb.

# shellcheck source=/dev/null # it is checked by itself
source "${here:?}/one.sh"

export longest_wait=900 # a reboot takes more than five minutes on a busy host

default_steps() { echo platform apply "${main_steps:?}"; }

# The first boot has no memory controller, as with Raspberry Pi OS.
step_install() {
	power_on 1 cgroup_disable=memory
	eventually on 1 true
	on 1 'cat >holt.deb' <bin/dist/holt-*-arm64.deb
	tar -c -C bin/images-arm64 . | on 1 'mkdir -p bin/images; tar -x -C bin/images; dpkg -i holt.deb; sync'
	prints 'cgroup_enable=memory.*nothing was installed' on 1 '! holt install 2>&1'
	power_off 1
	power_on 1
	eventually on 1 true
	add_swap
	install_with_manifests 'holt install'
	start_pods
}

step_apply() { repeat_with_manifests 'holt install'; }

step_platform() {
	prints '^16384$' on 1 'getconf PAGESIZE'
	prints '^arm64$' on 1 'kubectl get nodes -l kubernetes.io/arch=arm64 -o jsonpath={..architecture}'
	prints 'no variant for linux/arm64' on 1 'cat >amd64.tar; ! holt image import amd64.tar 2>&1' <bin/images/whoami.tar
}
