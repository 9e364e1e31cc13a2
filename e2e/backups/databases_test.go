package backups

// writers is the number of connections that write to each database. The scripts below have the same number.
const writers = 4

// database describes a workload. Each of its transactions changes a balance, and adds a row with its writer to a history.
type database struct {
	name, image string
	// claims are mounted at /NAME.
	claims []string
	// containers run the database and its writers.
	containers []string
	// countCommits prints the number of rows that each writer has in the history of the running database.
	countCommits string
	// check opens a restored database, fails unless that is intact, and then prints the same as countCommits.
	check string
}

// The tiny WAL and cache keep checkpoints and evictions going all the time, so the two claims fit together only for a moment.
// Dropping the templates and most accounts makes each backup smaller.
const postgresServer = `
initdb -D /data/pg --waldir=/wal/pg --wal-segsize=1 --auth=trust --no-locale --data-checksums --no-sync
printf '%s\n' min_wal_size=2MB max_wal_size=4MB shared_buffers=1MB jit=off >>/data/pg/postgresql.conf
pg_ctl -D /data/pg -o '-c fsync=off -c listen_addresses= -c max_wal_size=64MB' start
pgbench --initialize --quiet --no-vacuum
psql -v ON_ERROR_STOP=1 <<END
CREATE EXTENSION amcheck;
DELETE FROM pgbench_accounts WHERE aid > 10000;
VACUUM FULL pgbench_accounts;
UPDATE pg_database SET datistemplate = false;
DROP DATABASE template0;
DROP DATABASE template1;
END
pg_ctl -D /data/pg stop
exec postgres -D /data/pg
`

// This is pgbench's usual transaction, except that each client has a teller of its own.
const postgresWriters = `
printf '%s\n' '\set aid random(1, 10000)' '\set delta random(-5000, 5000)' '\set tid :client_id + 1' 'BEGIN;' \
	'UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;' \
	'UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid;' \
	'UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = 1;' \
	'INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (:tid, 1, :aid, :delta, now());' \
	'END;' >/tmp/transaction.sql
until pg_isready --quiet -h 127.0.0.1; do sleep 0.2; done
exec pgbench -h 127.0.0.1 --no-vacuum --protocol=prepared --client=4 --rate=100 --time=86400 --file=/tmp/transaction.sql
`

const postgresCommits = `psql -h 127.0.0.1 -Atc 'SELECT count(*) FROM pgbench_history GROUP BY tid ORDER BY tid'`

const postgresCheck = `
pg_ctl -D /data/pg -o '-c fsync=off -c shared_buffers=16MB' start >>/tmp/log 2>&1 || { cat /tmp/log; exit 1; }
pg_amcheck --heapallindexed --parent-check postgres
sums=$(psql -Atc 'SELECT sum(abalance) FROM pgbench_accounts UNION SELECT sum(tbalance) FROM pgbench_tellers
	UNION SELECT sum(bbalance) FROM pgbench_branches UNION SELECT sum(delta) FROM pgbench_history')
set -- $sums
[ $# = 1 ] || { echo "the balances differ: $*"; exit 1; }
` + postgresCommits

// Each writer is a process, and has its own combination of mmap_size and synchronous. The WAL is checkpointed and reused
// several times a second.
const sqliteWriters = `
sqlite3 -bail /data/db <<END
PRAGMA journal_mode = WAL;
CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER, filler BLOB);
CREATE INDEX by_balance ON accounts (balance);
CREATE TABLE history (writer INTEGER, account INTEGER, delta INTEGER);
CREATE TRIGGER book AFTER INSERT ON history BEGIN
	UPDATE accounts SET balance = balance + new.delta, filler = randomblob(400) WHERE id = new.account;
END;
INSERT INTO accounts SELECT value, 0, randomblob(400) FROM generate_series(1, 5000);
END
write() {
	insert="INSERT INTO history VALUES ($1, abs(random() % 5000) + 1, random() % 5000);"
	{
		echo "PRAGMA busy_timeout = 120000; PRAGMA wal_autocheckpoint = 100; PRAGMA mmap_size = $2; PRAGMA synchronous = $3;"
		while sleep 0.05; do echo "$insert $insert $insert"; done
	} | sqlite3 -bail /data/db
}
write 1 0 FULL &
write 2 0 NORMAL &
write 3 268435456 FULL &
write 4 268435456 NORMAL &
wait
`

const sqliteCommits = `sqlite3 -cmd '.timeout 60000' /data/db 'SELECT count(*) FROM history GROUP BY writer ORDER BY writer'`

const sqliteCheck = `
result=$(sqlite3 /data/db 'PRAGMA integrity_check')
[ "$result" = ok ] || { echo "$result"; exit 1; }
difference=$(sqlite3 /data/db 'SELECT (SELECT sum(balance) FROM accounts) - (SELECT sum(delta) FROM history)')
[ "$difference" = 0 ] || { echo "the balances differ from the history by $difference"; exit 1; }
` + sqliteCommits

var (
	postgres = database{name: "postgres", image: "holt.local/postgres-tools:1", claims: []string{"data", "wal"},
		containers: []string{postgresServer, postgresWriters}, countCommits: postgresCommits, check: postgresCheck}
	sqlite = database{name: "sqlite", image: "holt.local/sqlite:1", claims: []string{"data"},
		containers: []string{sqliteWriters}, countCommits: sqliteCommits, check: sqliteCheck}
)
