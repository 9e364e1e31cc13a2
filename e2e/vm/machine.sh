# shellcheck shell=bash
# What the steps do with machines. Machine N has the address 10.0.0.1N; this script is at 10.0.0.1.

: "${work:?}" "${image:?}" "${arch:?}" "${quick_kernel:?}" # from run.sh and steps.sh

declare -A qemu # process IDs by machine

make_network() {
	ip link set lo up
	ip link add lan address 52:54:00:00:00:ff up type bridge
	ip address add 10.0.0.1/24 dev lan
	for n in 1 2 3; do
		ip tuntap add "cable$n" mode tap
		ip link set "cable$n" master lan up
	done
}

# power_on N [KERNEL-OPTION] starts a machine. It has one processor: QEMU's emulation of several is not reliable.
power_on() {
	local emulator=(qemu-system-x86_64 -accel "${ACCEL:-tcg}" -cpu Westmere) options=console=ttyS0
	if [ "$arch" = arm64 ]; then
		emulator=(qemu-system-aarch64 -accel tcg -machine virt -cpu cortex-a76)
		# KASLR forces page table isolation, with which the emulator empties its TLB at each system call.
		options='console=ttyAMA0 nokaslr kpti=0 systemd.default_timeout_start_sec=600'
	fi
	[ -e "$work/disk$1" ] || cp --sparse=always "$image/disk" "$work/disk$1"
	"${emulator[@]}" -nodefaults -display none -m 2560 \
		-kernel "$image/kernel" -initrd "$image/initrd" -serial "file:$work/console$1.log" \
		-append "root=/dev/vda rw $options quiet net.ifnames=0 $quick_kernel systemd.hostname=machine-$1 ${2:-}" \
		-drive "file=$work/disk$1,format=raw,if=virtio,cache=unsafe" -device virtio-rng-pci \
		-nic "tap,ifname=cable$1,script=no,downscript=no,model=virtio-net-pci,mac=52:54:00:00:00:0$1" </dev/null &
	qemu[$1]=$!
}

power_off() {
	kill -KILL "${qemu[$1]}"
	wait "${qemu[$1]}" || true
}

# on N COMMAND runs a shell command in a machine.
on() {
	timeout 600 ssh -F none -i "$image/key" -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR \
		-o BatchMode=yes -o ConnectTimeout=20 -o ServerAliveInterval=20 "root@10.0.0.1$1" "set -e; $2"
}

# copy_archive N puts the unpacked archive and the example's image into /srv.
copy_archive() {
	eventually on "$1" true
	zcat bin/dist/holt-*-amd64.tar.gz | on "$1" 'tar -x -C /srv'
	on "$1" 'cat >/srv/whoami.tar' <bin/images/whoami.tar
}

# install_by_hand starts machine 1 as both server and agent, without networkd's drop-in. It also copies the example's images.
install_by_hand() {
	tar -c bin/holt bin/images packaging | on 1 'tar -x
		install bin/holt /usr/local/bin/
		install -Dm644 -t /etc/systemd/system packaging/systemd/holt@.service
		install -Dm644 -t /etc/systemd/logind.conf.d packaging/logind/holt.conf
		systemctl restart systemd-logind
		mkdir /etc/holt
		echo "agent: true" >/etc/holt/server.yaml
		systemctl enable --now holt@server'
}

fetch_kubeconfig() { on "${1:-1}" 'cat /var/lib/holt/server/admin.kubeconfig' >"$KUBECONFIG"; }

# runs N FILE ROLE... succeeds if the file is installed on a machine, and the roles' units are active and run it.
runs() {
	on "$1" "for role in ${*:3}; do
		systemctl is-active holt@\$role
		cmp /usr/local/bin/holt /proc/\$(systemctl show -P MainPID holt@\$role)/exe
	done" && prints "^$(cksum <"$2")\$" on "$1" 'cksum </usr/local/bin/holt'
}

main_pid() { on 1 'systemctl show -P MainPID holt@server'; }

containers() { kubectl get pods -o 'jsonpath={.items[*].status.containerStatuses[*].state.running.startedAt}'; }

node_is_ready() { prints ' Ready +control-plane,worker ' kubectl get node "machine-$1" --request-timeout=20s; }

reboot_machine() {
	local before
	before=$(boot_id "$1")
	on "$1" 'systemctl reboot' || true # the connection may end first
	eventually booted_since "$1" "$before"
	eventually node_is_ready "$1"
}

boot_id() { kubectl get node "machine-$1" --request-timeout=20s -o 'jsonpath={.status.nodeInfo.bootID}'; }

booted_since() {
	local now
	now=$(boot_id "$1") && [ "$now" != "$2" ]
}

# ask N requests the example through a machine's node port.
ask() { curl -fsS --max-time "${patience:-20}" "http://10.0.0.1$1:30080/"; }

# all_answer N succeeds if the example's three pods answer through a machine.
all_answer() { pods_answer 3 ask "$1"; }

# The example runs from the imported image, which released binaries can use too.
step_example() {
	sed s,holt.local/default/,holt.local/, examples/whoami.yaml >"$work/whoami.yaml"
	kubectl apply -f "$work/whoami.yaml"
	for n in "${!qemu[@]}"; do eventually all_answer "$n"; done
}

ask_site() { curl -fsS --insecure --max-time 300 --resolve site.example:443:10.0.0.11 https://site.example/; }

start_site() {
	kubectl apply -f examples/site/
	kubectl rollout status deployment/site --timeout=300s
	eventually ask_site
}

# finish STATUS keeps the machines' journals and removes their disks. The logs of a failure get a directory of their own, because
# the next part of a gate empties bin/vm.
finish() {
	for n in "${!qemu[@]}"; do on "$n" 'journalctl --no-pager -o short-precise' >"$work/journal$n.log" 2>&1 || true; done
	rm -f "$work"/{disk?,next,broken}
	[ "$1" != 0 ] || return 0
	local kept=$work-failed/${scenario:?}-${step:-start}
	rm -rf "$kept"
	mkdir -p "$kept"
	find "$work" -maxdepth 1 -name '*.log' -exec cp -t "$kept" {} +
	report_failure "$kept"
}
