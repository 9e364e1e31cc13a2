package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/holt-project/holt/e2e/guestbook"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestUndoHelmRelease brings a release of testdata/undochart back after a deletion, after a bad migration and as a copy. Helm must
// be able to go on from there. The neighbor has a release of the same chart, and the operator runs in a third namespace.
func TestUndoHelmRelease(t *testing.T) {
	testkit.Gate(t, "e2e-undo")
	sideBySide(t, long)
	with := programs
	with.Images = operatorImage(t)
	testkit.Must(t, os.CopyFS(with.Images, os.DirFS(guestbook.Images(t))))
	c := ownClusterOf(t, with, harness.Size{Servers: 1, Agents: 2, ServerFlags: map[string]string{"backup-to": t.TempDir()}})
	installOperator(t, c)
	greet(t, c, "first", "Ada")
	u := newUndoer(t, c)
	testkit.Must(t, os.CopyFS(filepath.Join(u.dir, "chart"), os.DirFS("testdata/undochart")))

	neighbor := installUndoChart(u, "next-door")
	r := installUndoChart(u, "shop")
	wantUntouched := u.watch(neighbor.db)
	for _, undo := range []func(){r.afterADeletion, r.afterABadMigration, r.asACopy, r.uninstall} {
		undo()
		wantUntouched()
	}
}

// undoHelmRelease is the release "books" in one namespace.
type undoHelmRelease struct {
	undoer
	db *undoDatabase
	// in is the flag that selects the namespace.
	in string
}

func installUndoChart(u undoer, namespace string) undoHelmRelease {
	r := undoHelmRelease{u, &undoDatabase{u: u, namespace: namespace, workload: "db-0", migrations: []string{"1"}}, " -n " + namespace}
	r.show("helm install books chart --create-namespace --wait" + r.in)
	r.db.addRows()
	r.wantRestored()
	return r
}

func (r undoHelmRelease) afterADeletion() {
	const showAddresses = "kubectl get service db -n shop -o 'jsonpath={.spec.clusterIP} {..nodePort}'"
	addresses := r.run(showAddresses)
	r.show("kubectl delete namespace shop")
	r.show("holt namespace restore shop --yes", "from the trash")
	r.wantRestored()
	r.want(showAddresses, addresses)
	r.upgrade()
}

func (r undoHelmRelease) afterABadMigration() {
	point := r.printed(r.show("holt namespace backup shop"), `shop +([0-9a-f]{12}) `)
	r.refused("helm upgrade books chart --wait --set version=99 --set-literal 'migration="+ruinousMigration+"'"+r.in,
		"post-upgrade hooks failed")
	r.db.wantRuined()
	r.awaitGreeting("99")

	r.show("holt namespace restore shop --yes --point " + point)
	r.wantRestored()
	r.upgrade()
}

func (r undoHelmRelease) asACopy() {
	wantUntouched := r.watch(r.db)
	staging := undoHelmRelease{r.undoer, r.db.copiedTo("staging"), " -n staging"}
	r.startCopy("staging", r.show("holt namespace restore shop --into staging --custom-resources --yes", "The copy gets these Secrets"))
	r.run("kubectl rollout status statefulset/db -n staging")
	staging.wantRestored()
	staging.upgrade()
	staging.uninstall()
	wantUntouched()

	// Without the flag, the copy has no custom resource until Helm creates it. That upgrade also starts the database.
	preview := undoHelmRelease{r.undoer, r.db.copiedTo("preview"), " -n preview"}
	r.show("holt namespace restore shop --into preview --yes", "Left out:\n  greeting/readers")
	r.want("kubectl get pods,greetings -o name -n preview", "")
	preview.upgrade()
	preview.uninstall()
	wantUntouched()
}

// upgrade changes every object of the release, and runs the migration. The version is also the number of Helm's revision.
func (r undoHelmRelease) upgrade() {
	r.t.Helper()
	version := strconv.Itoa(len(r.db.migrations) + 1)
	r.show("helm upgrade books chart --wait --set version=" + version + r.in)
	r.db.migrations = append(r.db.migrations, version)
	r.db.addRows()
	r.wantRestored()
}

// uninstall wants Helm to find all of its objects. As in any release, the PVC and the hook stay, and the operator leaves a farewell.
func (r undoHelmRelease) uninstall() {
	r.t.Helper()
	r.show("helm uninstall books --wait" + r.in)
	r.run("kubectl wait --for=delete --timeout=1m pod/db-0 configmap/readers" + r.in)
	r.want("kubectl get statefulsets,services,secrets,greetings -o name"+r.in, "")
	r.run("kubectl get configmap/readers-farewell pvc/data-db-0" + r.in)
}

// wantRestored wants the rows, Helm's history and the objects to be those of the last good version.
func (r undoHelmRelease) wantRestored() {
	r.t.Helper()
	r.db.wantAllRows()
	latest := len(r.db.migrations)
	version := strconv.Itoa(latest)

	var history []struct {
		Status string `json:"status"`
	}
	testkit.Must(r.t, json.Unmarshal([]byte(r.run("helm history books -o json"+r.in)), &history))
	var statuses []string
	for _, revision := range history {
		statuses = append(statuses, revision.Status)
	}
	if want := append(slices.Repeat([]string{"superseded"}, latest-1), "deployed"); !slices.Equal(statuses, want) {
		r.t.Fatalf("Helm's history in %s is %v, want %v", r.db.namespace, statuses, want)
	}

	r.want("kubectl get pod/db-0 service/db secret/db -o jsonpath={..metadata.labels.version}"+r.in, fmt.Sprintf("%s %[1]s %[1]s", version))
	r.run("kubectl wait job/migrate --for=condition=Complete" + r.in)
	r.awaitGreeting(version)
	greeting := r.run("kubectl get greeting readers -o jsonpath={.metadata.uid}" + r.in)
	r.want("kubectl get configmap readers -o jsonpath={.metadata.ownerReferences[*].uid}"+r.in, greeting)
}

// awaitGreeting waits until the operator has acted on a version of the custom resource.
func (r undoHelmRelease) awaitGreeting(version string) {
	r.t.Helper()
	text := "Hello, readers of version " + version
	r.run(fmt.Sprintf("kubectl wait --timeout=1m greeting/readers --for='jsonpath={.status.text}=%s'", text) + r.in)
	r.want("kubectl get configmap readers -o jsonpath={.data.text}"+r.in, text)
}
