package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/testkit"
)

// This file has what the tests of the guestbook and of the Helm release share. Both keep their data in PostgreSQL.

// ruinousMigration destroys rows, commits that, and then fails.
const ruinousMigration = "DELETE FROM entries WHERE id % 2 = 0; UPDATE entries SET text = left(text, 3); COMMIT; SELECT no_such_column"

// undoer types the commands of a cluster administrator.
type undoer struct{ volumeUser }

func newUndoer(t *testing.T, c *harness.Cluster) undoer {
	page := openPage(t, c, "operate/disaster-recovery.md")
	testkit.Must(t, os.Symlink(programs.Helm, filepath.Join(page.dir, "helm")))
	return undoer{volumeUser{page, c}}
}

// show is like run, and logs the output.
func (u undoer) show(command string, texts ...string) string {
	u.t.Helper()
	began := time.Now()
	out := u.run(command, texts...)
	u.t.Logf("$ %s (%.1f s)\n%s", command, time.Since(began).Seconds(), out)
	return out
}

func (u undoer) want(command, want string) {
	u.t.Helper()
	if got := u.run(command); got != want {
		u.t.Fatalf("%s prints %q, want %q", command, got, want)
	}
}

// printed returns the first group of a pattern, which a command's output must match.
func (u undoer) printed(out, pattern string) string {
	u.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if match == nil {
		u.t.Fatalf("the output does not match %s:\n%s", pattern, out)
	}
	return match[1]
}

// startCopy runs the commands that a restore with --into has printed.
func (u undoer) startCopy(namespace, out string) {
	u.t.Helper()
	u.want("kubectl get pods -o name -n "+namespace, "")
	u.show(u.printed(out, `To start the workloads that are stopped, run:\n((?:  .*\n?)+)`))
}

// watch returns a function that fails the test if a namespace has changed since: if an object was written, created or deleted, if a
// container has restarted, or if the rows differ.
func (u undoer) watch(db *undoDatabase) (wantUntouched func()) {
	u.t.Helper()
	// After a pod has been replaced, its EndpointSlices have a label that expires by itself.
	u.typeLine(fmt.Sprintf(`held=$(kubectl get endpointslices -o name -n %s -l %s); [ -z "$held" ]`, db.namespace, appsleep.Label))
	resources := strings.Fields(u.run("kubectl api-resources --namespaced --verbs=watch -o name"))
	// Events expire, and the leader notes its scheduled backups on the PVCs.
	resources = slices.DeleteFunc(resources, func(name string) bool {
		return strings.HasPrefix(name, "events") || name == "persistentvolumeclaims"
	})
	get := "kubectl get --no-headers -n " + db.namespace + " -o custom-columns=:.kind,:.metadata.name,:.metadata.uid,"
	list := func() []string {
		objects := u.run(get + ":.metadata.resourceVersion " + strings.Join(resources, ",") + " 2>/dev/null")
		claims := u.run(get + ":.spec.volumeName,:.status.phase pvc")
		return strings.Split(objects+"\n"+claims, "\n")
	}
	before := list()
	return func() {
		u.t.Helper()
		if now := list(); !slices.Equal(now, before) {
			u.t.Fatalf("the namespace %s has changed: %s", db.namespace, firstDifference(now, before))
		}
		db.wantAllRows()
	}
}

func firstDifference(got, want []string) string {
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			return fmt.Sprintf("line %d of %d is %q, want %q of %d", i+1, len(got), got[i], want[i], len(want))
		}
	}
	return fmt.Sprintf("there are %d lines, want %d", len(got), len(want))
}

// undoDatabase is a PostgreSQL in a namespace, and what the test expects in its tables.
type undoDatabase struct {
	u                   undoer
	namespace, workload string
	// entries has the text of each row that the database has acknowledged, in order.
	entries []string
	// migrations has the version of each run of a migration, which logs itself in a table.
	migrations []string
}

// copiedTo returns what a copy of the namespace must have.
func (db *undoDatabase) copiedTo(namespace string) *undoDatabase {
	return &undoDatabase{db.u, namespace, db.workload, slices.Clone(db.entries), slices.Clone(db.migrations)}
}

func (db *undoDatabase) query(sql string) []string {
	db.u.t.Helper()
	out := kubectl(db.u.t, db.u.c, "exec", "-n", db.namespace, db.workload, "--", "psql", "--no-align", "--tuples-only", "--command", sql)
	return strings.Fields(out)
}

// addRows commits a thousand rows that no other database has.
func (db *undoDatabase) addRows() {
	db.u.t.Helper()
	var texts []string
	for range 1000 {
		texts = append(texts, rand.Text())
	}
	db.query("INSERT INTO entries (text) VALUES ('" + strings.Join(texts, "'), ('") + "')")
	db.entries = append(db.entries, texts...)
}

func (db *undoDatabase) rows() []string {
	db.u.t.Helper()
	return db.query("SELECT text FROM entries ORDER BY id")
}

// wantAllRows compares every row. It also fails if a migration has run that should not have.
func (db *undoDatabase) wantAllRows() {
	db.u.t.Helper()
	if got := db.rows(); !slices.Equal(got, db.entries) {
		db.u.t.Fatalf("the rows in %s differ: %s", db.namespace, firstDifference(got, db.entries))
	}
	if got := db.query("SELECT version FROM migrations ORDER BY run"); !slices.Equal(got, db.migrations) {
		db.u.t.Fatalf("the migrations %v have run in %s, want %v", got, db.namespace, db.migrations)
	}
}

// wantRuined fails unless ruinousMigration has done its damage.
func (db *undoDatabase) wantRuined() {
	db.u.t.Helper()
	if got := db.rows(); len(got) == 0 || len(got) >= len(db.entries) || got[0] == db.entries[0] {
		db.u.t.Fatalf("the bad migration has not ruined the rows in %s: %s", db.namespace, firstDifference(got, db.entries))
	}
}
