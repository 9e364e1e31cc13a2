# shellcheck shell=bash
# Kubernetes' own tests that need cgroup v2 or all of root's capabilities, on one machine that is both server and agent.

: "${work:?}" "${HOLT_SUITE:?make vm-conformance sets it}" # work is from run.sh

default_steps() { echo container_resize pod_resize pod_level_resize pod_resources burstable_pods; }

# The tests run only the busybox images.
step_install() {
	local images archive
	power_on 1
	images=$(bin/suite -suite "$HOLT_SUITE" -pack)
	eventually on 1 true
	install_by_hand
	for archive in "$images"/*_busybox_*.tar; do
		on 1 'cat >busybox.tar; holt image import busybox.tar' <"$archive"
	done
	fetch_kubeconfig
	eventually node_is_ready 1
	kubectl apply -f e2e/vm/conformance.yaml
}

# run_list NAME runs a list of tests, and prints its totals outside the step's log too. Many tests run at once, because their
# pods are limited to 2% of the CPU, so that each exec takes most of a minute.
run_list() {
	bin/suite -suite "$HOLT_SUITE" -kubeconfig "$KUBECONFIG" -agents 1 -parallel 14 \
		-list "e2e/conformance/kubernetes/run/vm/$1.txt" -out "bin/conformance-$1" | tee "$work/$1.txt"
	grep ' passed, ' "$work/$1.txt" >&3
}

step_pod_resources() { run_list pod-resources; }

step_burstable_pods() { run_list burstable-pods; }

step_container_resize() { run_list container-resize; }

step_pod_resize() { run_list pod-resize; }

step_pod_level_resize() { run_list pod-level-resize; }
