# shellcheck shell=bash
# The checks of holt install --apply, for install.sh and arm64.sh. COMMAND is holt install, or the archive's script.

# install_with_manifests COMMAND installs a fresh machine, after an attempt with a misspelled field.
install_with_manifests() {
	sed 's/image:/imgae:/' e2e/vm/applied.yaml | on 1 'mkdir -p /srv/manifests; cat >/srv/manifests/all.yaml'
	prints 'all.yaml: pod/first: unknown field' on 1 "! $1 --apply /srv/manifests 2>&1"
	on 1 '[ ! -e /etc/holt ]; cat >/srv/manifests/all.yaml' <e2e/vm/applied.yaml
	on 1 "cd /srv; $1 --apply manifests"
}

applied_state() { main_pid && kubectl get widget first -n applied -o 'jsonpath={.metadata.resourceVersion}'; }

# repeat_with_manifests COMMAND wants the objects to work, and a repetition to change nothing.
repeat_with_manifests() {
	local before
	kubectl wait pod/first -n applied --for=condition=Ready --timeout=300s
	before=$(applied_state)
	on 1 "$1 --apply /srv/manifests; ! grep -r manifests /etc/holt"
	prints "^$before\$" applied_state
	kubectl delete -f e2e/vm/applied.yaml
}
