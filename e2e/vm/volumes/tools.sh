# shellcheck shell=bash disable=SC2016,SC2154 # the machine expands the quoted commands; tools.sh and machine.sh set the variables
# What the steps of volumes.sh do with the server, the machines and a volume.
# A step works on one claim at a time. $name is the name of the claim's workload and log, and $volume is its record.

: "${work:?}" # from run.sh

say() { echo "     $*" >&3; }

now() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }

# start_clock notes the moment of a fault in $cut.
start_clock() { cut=$(now); }

seconds() { printf '%d.%d s' $(($1 / 1000)) $(($1 % 1000 / 100)); }

fails() { if "$@"; then return 1; fi; }

is_alive() { kill -0 "$1" 2>/dev/null; }

await_end() { while is_alive "$1"; do sleep 0.05; done; }

holt() { "$work/holt" "$@" --kubeconfig "$KUBECONFIG"; }

# start_server [FLAG...]
# shellcheck disable=SC2120 # other files give the arguments
start_server() {
	"$work/holt" server --data-dir "$work/server" --name server --bind 10.0.0.1 "$@" >>"$work/server.log" 2>&1 &
	echo $! >"$work/server.pid"
	eventually kubectl --kubeconfig "$work/server/admin.kubeconfig" get --raw /readyz
}

stop_server() {
	kill -KILL "$(<"$work/server.pid")"
	await_end "$(<"$work/server.pid")"
}

running() { for n in "${!qemu[@]}"; do if is_alive "${qemu[$n]:?}"; then echo "$n"; fi; done; }

# switch_off N... cuts the power of machines at the same moment.
switch_off() {
	local n pids=()
	for n; do pids+=("${qemu[$n]}"); done
	start_clock
	kill -KILL "${pids[@]}"
	for n in "${pids[@]}"; do await_end "$n"; done
}

# switch_on N... returns when the agents of the machines have reported their new boot.
switch_on() {
	local n before=()
	for n; do
		before[n]=$(boot_id "$n")
		power_on "$n"
	done
	for n; do eventually booted_since "$n" "${before[n]}"; done
}

# join N... installs an agent on running machines.
join() {
	local n pids=()
	holt token create >"$work/agent-token"
	for n; do
		eventually on "$n" true
		tar -c bin/{holt,ledger,images/toolbox.tar} -C "$work" agent-token | on "$n" 'tar -x
			bin/holt install --join https://10.0.0.1:6443 --token-file agent-token
			echo "import-dir: /root/bin/images" >>/etc/holt/agent.yaml; sync; systemctl restart holt@agent' &
		pids+=($!)
	done
	for n in "${pids[@]}"; do wait "$n"; done
	for n; do kubectl wait "node/machine-$n" --for=condition=Ready --timeout=300s; done
}

# leave N uninstalls Holt from a machine, and checks that no device is left.
leave() {
	on "$1" 'timeout 300 holt reset --yes --force; test ! -e /var/lib/holt; test ! -e /run/holt; sync'
	prints '^$' on "$1" 'losetup --list; find /sys/block -name "drbd*"'
	kubectl delete node "machine-$1" --ignore-not-found
}

# cut_off N MATCH drops the packets of a machine that match a rule of nft, in both directions. In the rule, @ stands for s or d.
cut_off() {
	on "$1" "nft -f - <<<'table inet cut {
		chain in { type filter hook input priority -10; ${2//@/s} drop; }
		chain out { type filter hook output priority -10; ${2//@/d} drop; }
	}'"
}

# cut_link N separates the copies, and nothing else.
cut_link() { cut_off "$1" 'ip @addr 10.0.0.11-10.0.0.13 tcp dport != 7946 tcp sport != 7946'; }

heal() { on "$1" 'nft delete table inet cut'; }

# create FILE KEY=VALUE... creates the objects of a manifest in this folder, with values for its $KEYs.
create() {
	local pair text
	text=$(<"e2e/vm/volumes/$1.yaml")
	for pair in "${@:2}"; do text=${text//\$${pair%%=*}/${pair#*=}}; done
	kubectl apply --validate=false -f - <<<"$text"
}

# use_claim CLAIM waits until a claim is bound, and sets $volume.
use_claim() {
	kubectl wait "pvc/$1" --for=create --timeout=300s
	kubectl wait "pvc/$1" --for='jsonpath={.status.phase}=Bound' --timeout=300s
	volume=$(kubectl get "pvc/$1" -o 'jsonpath={.spec.volumeName}')
}

# start_writer NAME KIND CLASS [SIZE [DATA_SOURCE]] returns when the ledger writes, and the volume is healthy.
start_writer() {
	create claim "NAME=$1" "CLASS=$3" "SIZE=${4:-64Mi}" "SOURCE=${5:-null}"
	start_writer_on_claim "$1" "$2"
	[ "$3" != replicated ] || eventually is_healthy
}

# start_writer_on_claim NAME KIND returns when the ledger writes to the existing claim NAME.
start_writer_on_claim() {
	name=$1
	: >"$work/ledger/$name.log"
	create writer "NAME=$name" "KIND=$2"
	use_claim "$name"
	writes
}

# end_writer lets a last writer read the volume, has the log judged, and removes the volume.
end_writer() {
	local verdict
	restart_writer
	verdict=$(ledger judge "$work/ledger/$name.log")
	say "$name: $verdict"
	remove_volumes
}

restart_writer() {
	kubectl delete pod -l "app=$name" --timeout=300s
	writes
}

# remove_volumes removes all workloads and volumes, and checks that the running machines keep nothing of them once the
# trash has been emptied.
remove_volumes() {
	local n
	kubectl delete deployments,statefulsets,pods,pvc --all --timeout=300s
	eventually prints '^$' kubectl get pv,volumecopies -o name
	for n in $(running); do
		eventually prints '^$' on "$n" 'losetup --list; find /sys/block -name "drbd*"'
		eventually is_empty_without_trash "$n"
	done
}

# is_empty_without_trash N empties the trash, and succeeds if no file of a volume is left on a machine.
is_empty_without_trash() {
	holt volume trash empty --yes || true # another machine may be off
	prints '^$' on "$1" 'find /var/lib/holt -path "*pvc-*" || true'
}

# record JSONPATH prints fields of the volume's record.
record() { kubectl get volumecopies "$volume" --request-timeout=20s -o "jsonpath=$1"; }

primary() { record '{.spec.mirror.primary}' | tr -dc 0-9; }

standby() { record '{.spec.copies[?(@.state!="Retired")].node}' | tr -dc 0-9 | tr -d "$(primary)"; }

# copy_is N STATE
copy_is() { prints "^($2)\$" record "{.spec.copies[?(@.node==\"machine-$1\")].state}"; }

is_healthy() { prints '^Current Current$' record '{.spec.copies[*].state}'; }

# health_is WORD succeeds if holt why and holt status use the word for the claim.
health_is() { prints "$1" explain why "pvc/$name" && prints "$1" explain status; }

explain() { holt "$@" 2>&1 || true; } # the exit code tells of problems

# The machine's shell finds the pod's folder of the volume with this.
pod_folder() { echo "\$(findmnt -ln -o TARGET | grep -m1 'pods/.*$volume')"; }

# The machine's shell finds the disk image with this.
image_file() { echo "\$(find /var/lib/holt/agent -type f -path '*$volume*' -name image | head -n1)"; }

# dirty N MB writes random data into the volume on a machine.
dirty() { on "$1" "dd if=/dev/urandom of=$(pod_folder)/ballast bs=1M count=$2 conv=fsync,notrunc"; }

# acks [N] counts the acknowledged writes of a machine, or of all.
acks() { grep -c " machine-${1:-.} ack " "$work/ledger/$name.log" || true; }

has_acks() { (($(acks "$2") >= $1)); }

# writes [N] waits for twenty more acknowledged writes.
# shellcheck disable=SC2120 # other files give the argument
writes() { eventually has_acks $(($(acks "${1:-}") + 20)) "${1:-}"; }

# is_silent SECONDS succeeds if no writer starts or writes for so long. The report of an earlier write may still arrive.
is_silent() {
	local before
	sleep 2
	before=$(wc -l <"$work/ledger/$name.log")
	sleep "$1"
	prints "^$before " wc -l "$work/ledger/$name.log"
}

# longest_pause prints the longest time between two acknowledged writes since $cut.
longest_pause() {
	seconds "$(awk -v cut="$cut" '$4 == "ack" { if ($1 > cut && $1 - last > most) most = $1 - last; last = $1 } END { print most + 0 }' \
		"$work/ledger/$name.log")"
}
