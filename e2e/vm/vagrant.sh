#!/usr/bin/env bash
# vagrant.sh BOX tests the Vagrantfile with libvirt and three machines. `make vagrant-test` calls it.
#
# The machines live in namespaces of this script. They reach nothing else, and end with their disks when it ends.
# ACCEL=kvm or ACCEL=tcg overrides the choice between KVM and emulation.
set -euo pipefail
box=$(realpath -e "$1") here=$(dirname "$(realpath "$0")")
cd "$here/../.."
if [ $$ != 1 ]; then
	[ "$(id -u)" = 0 ] || { echo 'make vagrant-test: the namespaces need root' >&2; exit 1; }
	# The user's environment could have settings of Vagrant and of the Vagrantfile.
	exec setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --kill-child \
		env -i PATH="$PWD/bin:$PATH:/usr/sbin" LANG=C.UTF-8 ACCEL="${ACCEL:-}" "$here/vagrant.sh" "$box"
fi

# shellcheck source=e2e/vm/steps.sh
source "$here/steps.sh"
# shellcheck source=e2e/vm/libvirt.sh
source "$here/libvirt.sh"
work=$PWD/bin/vagrant-test
export KUBECONFIG=$VAGRANT_DOTFILE_PATH/holt/kubeconfig
servers=(server-1 server-2 server-3)
virtual_ip=192.168.56.10

# on MACHINE COMMAND runs a shell command as the user vagrant. ssh starts much faster than `vagrant ssh`.
on() { timeout 600 ssh -n -F "$scratch/ssh-config" "$1" "set -e; $2"; }

ask() { curl -fsS --max-time 20 "http://$virtual_ip/"; }

no_machines() { prints '^$' virsh list --all --name; }

node_is_ready() { prints ' Ready +control-plane,worker ' kubectl get node "$1" --request-timeout=20s; }

step_libvirt() {
	start_libvirt "$work"
	echo "     QEMU's accelerator is $ACCEL" >&3
}

# refuses REGEXP VARIABLE=VALUE... succeeds if `vagrant up` fails with that message, and makes no machine.
refuses() {
	if env BOX_URL="$box" "${@:2}" vagrant up >"$scratch/refusal" 2>&1; then return 1; fi
	prints "$1" cat "$scratch/refusal"
	no_machines
}

step_refusals() {
	printf '\xcf\xfa\xed\xfe' >"$scratch/mach-o"
	refuses 'is not a Linux program' HOLT="$scratch/mach-o"
	refuses 'is for amd64. The machines need a program for Linux on arm64' VAGRANT_HOST_ARCHITECTURE=arm64
}

# Only this command is given the box, so the later ones depend on the saved settings.
step_up() {
	BOX_URL=$box vagrant up --no-tty --no-destroy-on-error
	vagrant ssh-config >"$scratch/ssh-config"
	grep -F "export KUBECONFIG=$KUBECONFIG" "$work/up.log" >/dev/null
}

step_example() {
	eventually pods_answer 3 ask
	eventually prints whoami kubectl get imagetags
	prints "^https://$virtual_ip:6443\$" kubectl config view --minify -o 'jsonpath={.clusters[0].cluster.server}'
	for server in "${servers[@]}"; do
		eventually node_is_ready "$server"
		eventually prints whoami on "$server" 'kubectl get deployment whoami'
	done
}

fingerprint() { on server-2 'sudo cksum /etc/holt/server.yaml /usr/local/bin/holt; systemctl show -P MainPID holt@server'; }

# The changes are a setting, another program as an upgrade leaves it, and another size of the example.
step_provision() {
	local before
	on server-2 'echo "log-level: debug" | sudo tee -a /etc/holt/server.yaml
		{ cat /usr/local/bin/holt; echo the next release; } >next
		sudo install next /usr/local/bin/holt.next
		sudo mv /usr/local/bin/holt.next /usr/local/bin/holt'
	eventually kubectl scale deployment whoami --replicas=2
	before=$(fingerprint)
	vagrant provision
	prints "^$before\$" fingerprint
	eventually prints '^2$' kubectl get deployment whoami -o 'jsonpath={.spec.replicas}'
}

# find_holder sets holder to the machine that has the virtual IP.
find_holder() {
	for holder in "${servers[@]}"; do
		if on "$holder" 'ip -brief address' | grep -F " $virtual_ip/"; then return; fi
	done
	return 1
}

leads() { prints "$1 +[^ ]+ +leader " holt member list || { holt member transfer --to "$1" && false; }; }

# The halted machine is the leader and has the virtual IP, so both have to move.
step_halt_leader() {
	eventually find_holder
	eventually leads "$holder"
	vagrant halt "$holder"
	prints "$holder +shutoff" vagrant status
	eventually kubectl label namespace default written=yes --overwrite --request-timeout=20s
	eventually pods_answer 2 ask
}

step_return() {
	vagrant up --no-tty "$holder"
	eventually node_is_ready "$holder"
	eventually prints written=yes kubectl --context "$holder" get namespace default --show-labels --request-timeout=20s
}

step_destroy() {
	vagrant destroy --force
	no_machines
	[ ! -e "$KUBECONFIG" ]
}

# finish STATUS keeps the machines' journals after a failure.
finish() {
	[ "$1" != 0 ] || return 0
	report_failure "$work"
	timeout 120 vagrant ssh-config >"$scratch/ssh-config" 2>/dev/null || true
	for server in "${servers[@]}"; do on "$server" 'sudo journalctl -o short-precise' >"$work/$server.log" 2>&1 || true; done
}

rm -rf "$work"
mkdir -p "$work"
trap 'trap - EXIT; exit 130' INT TERM
trap 'finish $?' EXIT
run_steps "$work" libvirt refusals up example provision halt_leader return destroy
echo "PASS in $SECONDS s"
