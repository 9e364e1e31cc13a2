# shellcheck shell=bash
# PostgreSQL on a replicated volume, and the price of replication. The clients run outside the machines.

: "${work:?}" # from run.sh

export PGUSER=postgres PGCONNECT_TIMEOUT=10

# start_postgres CLASS PORT starts a database with a node port.
start_postgres() {
	local n
	for n in 1 2; do
		on "$n" 'cd bin/images; test -e postgres.tar || { cat >postgres.tar; sync; holt image import postgres.tar; }' <bin/postgres.tar
	done
	name=postgres-$1
	create postgres "NAME=$name" "CLASS=$1" "PORT=$2"
	use_claim "data-$name-0"
	eventually sql 1 "$2" 'select 1' || eventually sql 1 "$2" 'select 1' # initdb is slow in an emulator
	[ "$1" != replicated ] || eventually is_healthy
}

# sql N PORT STATEMENT
sql() { timeout 60 psql -XAtq -h "10.0.0.1$1" -p "$2" -c "$3"; }

has_committed() { (($(wc -l <"$work/committed") >= $1)); }

step_postgres() {
	local from to client
	start_postgres replicated 30432
	from=$(primary) to=$(standby)
	sql "$from" 30432 'create table written (n integer primary key)'
	seq -f 'insert into written values (%.0f) returning n;' 200000 >"$work/inserts"
	psql -XAtq -h "10.0.0.1$from" -p 30432 -f "$work/inserts" >"$work/committed" &
	client=$!
	eventually has_committed 1000
	switch_off "$from"
	eventually sql "$to" 30432 'select 1'
	say "the database answered on the other machine after $(seconds $(($(now) - ${cut:?})))"
	kill "$client"
	sql "$to" 30432 'select n from written' >"$work/found"
	fails grep -vxFf "$work/found" "$work/committed"
	say "all $(wc -l <"$work/committed") committed rows are there"
	sql "$to" 30432 'insert into written values (0)'
	switch_on "$from"
	eventually is_healthy
	kubectl delete service "$name"
	remove_volumes
}

# rates FOLDER PORT prints lines with the name of a load and its operations in a second.
rates() {
	on 1 "cd $1; RUNTIME=5 SIZE=16m fio --output-format=terse -" <e2e/testdata/volumes.fio | awk -F';' '{ print $3, $8 + $49 }'
	pgbench -n -h 10.0.0.11 -p "$2" -T 10 postgres | awk '$1 == "tps" { print "pgbench", $3 }'
}

median() { awk -v load="$2" '$1 == load { print $2 }' "$work/rates-$1" | sort -n | sed -n 2p; }

step_figures() {
	local class load
	local -A port=([sized]=30433 [replicated]=30434) folder
	for class in sized replicated; do
		start_postgres "$class" "${port[$class]}"
		folder[$class]=$(on 1 "test -d \"$(pod_folder)\"; echo $(pod_folder)")
		pgbench -i -q -h 10.0.0.11 -p "${port[$class]}" postgres
		: >"$work/rates-$class"
	done
	for class in sized replicated replicated sized sized replicated; do
		rates "${folder[$class]}" "${port[$class]}" >>"$work/rates-$class"
	done
	is_healthy
	say 'operations in a second, the median of 3: sized, replicated, and the ratio of their times'
	for load in overwrite append bulk random-read pgbench; do
		say "$(echo "$load $(median sized $load) $(median replicated $load)" | awk '{ printf "%-12s %7.1f %7.1f %5.2f", $1, $2, $3, $2 / $3 }')"
	done
	kubectl delete service postgres-sized postgres-replicated
	remove_volumes
}
