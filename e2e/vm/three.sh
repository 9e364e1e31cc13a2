# shellcheck shell=bash
# Three machines that are server and agent both. kubectl uses their virtual IP.

default_steps() { echo example power_cut reboots; }

# The commands are those of the README.
step_install() {
	for n in 1 2 3; do power_on "$n"; done
	for n in 1 2 3; do copy_archive "$n"; done
	on 1 '/srv/holt-*-amd64/install.sh --virtual-ip 10.0.0.10'
	for n in 2 3; do
		on 1 'cat /var/lib/holt/server/server-token' | on "$n" 'cat >server-token
			/srv/holt-*-amd64/install.sh --virtual-ip 10.0.0.10 --join https://10.0.0.10:6443 --token-file server-token'
	done
	for n in 1 2 3; do on "$n" 'holt image import /srv/whoami.tar'; done
	fetch_kubeconfig 3
	for n in 1 2 3; do
		eventually node_is_ready "$n"
		kubectl --context "machine-$n" get nodes
	done
}

step_power_cut() {
	prints machine-1 kubectl get pods -o wide
	power_off 1
	eventually kubectl label namespace default written=yes --request-timeout=20s
	for n in 2 3; do eventually all_answer "$n"; done
	power_on 1
	eventually node_is_ready 1
	eventually all_answer 1
}

step_reboots() {
	for n in 1 2 3; do
		# New pods spread over all machines, so that this machine has one to lose.
		kubectl delete pods -l app=whoami
		eventually all_answer "$n"
		prints "machine-$n" kubectl get pods -o wide
		start_load ask_each $((n % 3 + 1)) $(((n + 1) % 3 + 1))
		reboot_machine "$n"
		stop_load "reboot of machine $n"
		eventually all_answer "$n"
	done
}
