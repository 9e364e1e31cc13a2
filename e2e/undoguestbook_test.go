package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/guestbook"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// guestbookMigration adds a migration to the example. It takes the version, and what the migration does after it has logged its run.
const guestbookMigration = `
services:
  web:
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: postgres:17
    entrypoint: [psql, --set=ON_ERROR_STOP=1]
    command:
    - --command=CREATE TABLE IF NOT EXISTS migrations (run serial, version int)
    - --command=INSERT INTO migrations (version) VALUES (%d)
    - --command=%s
    environment: {PGHOST: db, PGPASSWORD: "${DB_PASSWORD}"}
    depends_on: {db: {condition: service_healthy}}
`

// TestUndoGuestbook brings the example back after a deletion, after a bad migration and as a copy. Its neighbor is the same project
// with the same image.
func TestUndoGuestbook(t *testing.T) {
	testkit.Gate(t, "e2e-undo")
	sideBySide(t, long)
	c, roots := guestbookCluster(t, map[string]string{"backup-to": t.TempDir()})
	u := newUndoer(t, c)
	g := undoGuestbook{
		undoer:  u,
		app:     guestbook.New(t, programs, c.Local.Kubeconfig()),
		browser: harness.BrowserAt(c.Agents()[0].Address, roots),
		db:      &undoDatabase{u: u, namespace: "guestbook", workload: "deployment/db", migrations: []string{"1"}},
	}
	g.writeVersion(1, "SELECT 1")
	g.app.In("next-door").Deploy()
	neighbor := g.db.copiedTo("next-door")
	neighbor.addRows()
	g.app.Deploy()
	g.addRows()
	wantUntouched := u.watch(neighbor)

	for _, undo := range []func(){g.afterADeletion, g.afterABadMigration, g.asACopy} {
		undo()
		wantUntouched()
		resp, err := g.browser.Get("https://next-door.test")
		testkit.Must(t, err)
		testkit.Must(t, resp.Body.Close())
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("the neighbor's site answers %s", resp.Status)
		}
	}
}

type undoGuestbook struct {
	undoer
	app     guestbook.App
	browser *http.Client
	db      *undoDatabase
}

func (g undoGuestbook) afterADeletion() {
	certificate := guestbookCertificate(g.t, g.browser)
	g.show("kubectl delete namespace guestbook")

	out, err := g.app.TryDeploy()
	if err == nil || !strings.Contains(out, "would start on an empty volume") {
		g.t.Fatalf("a deploy does not refuse to start on an empty volume: %v", err)
	}
	g.refused("kubectl get namespace guestbook", "not found")

	g.show(g.printed(out, `run: (holt namespace restore guestbook.*)`)+" --yes", "from the trash", guestbook.URL)
	g.wantServing(1)
	if !guestbookCertificate(g.t, g.browser).Equal(certificate) {
		g.t.Error("the site has not got its certificate back")
	}
	g.wantNothingToDeploy(1)
	g.addRows()
}

func (g undoGuestbook) afterABadMigration() {
	g.writeVersion(2, ruinousMigration)
	out, err := g.app.TryDeploy()
	if err == nil || !strings.Contains(out, "no_such_column") {
		g.t.Fatalf("the deploy does not fail with the migration's error: %v", err)
	}
	g.db.wantRuined()

	g.show(g.printed(out, `To bring the data back too.* run: (.*)`)+" --yes", "before a deploy of guestbook")
	g.wantServing(1)
	g.writeVersion(1, "SELECT 1")
	g.wantNothingToDeploy(1)
	g.addRows()

	// This migration is just as bad, but nothing fails, so the new image goes live.
	g.writeVersion(3, strings.TrimSuffix(ruinousMigration, "; SELECT no_such_column"))
	point := g.printed(g.app.Deploy(), `Took the recovery point (\w+)`)
	testkit.Must(g.t, guestbook.Read(g.browser, "<h1>Version 3</h1>"))
	g.db.wantRuined()
	g.show("holt namespace backups guestbook", point)
	g.show("holt namespace restore guestbook --yes --point " + point)
	g.wantServing(1)

	g.writeVersion(4, "ALTER TABLE entries ADD COLUMN likes int")
	g.app.Deploy()
	g.db.migrations = append(g.db.migrations, "4")
	g.wantServing(4)
	g.addRows()
}

func (g undoGuestbook) asACopy() {
	wantUntouched := g.watch(g.db)
	staging := g.db.copiedTo("staging")
	g.startCopy("staging", g.show("holt namespace restore guestbook --into staging --yes", "The copy gets these Secrets"))
	g.run("kubectl rollout status -n staging deployment/web")
	staging.wantAllRows()
	g.want("kubectl get ingresses -n staging -o name", "")
	g.run("kubectl get deployment web -n staging -o jsonpath={..image}", "holt.local/staging/")

	// The copy's own site must write to the copy's own database.
	g.app.In("staging").Deploy()
	resp, err := g.browser.PostForm("https://staging.test", url.Values{"text": {"only-in-the-copy"}})
	testkit.Must(g.t, err)
	testkit.Must(g.t, resp.Body.Close())
	staging.entries = append(staging.entries, "only-in-the-copy")
	staging.wantAllRows()

	g.show("kubectl delete namespace staging")
	g.wantServing(4)
	wantUntouched()
}

// writeVersion gives the project another title, and so another image, and another migration.
func (g undoGuestbook) writeVersion(version int, migration string) {
	code, err := os.ReadFile(filepath.Join(programs.Examples, "guestbook", "app.py"))
	testkit.Must(g.t, err)
	code = bytes.Replace(code, []byte(`"Guestbook"`), fmt.Appendf(nil, `"Version %d"`, version), 1)
	testkit.Must(g.t, os.WriteFile(filepath.Join(g.app.Project, "app.py"), code, 0o644))
	override := fmt.Appendf(nil, guestbookMigration, version, migration)
	testkit.Must(g.t, os.WriteFile(filepath.Join(g.app.Project, "compose.override.yaml"), override, 0o644))
}

// addRows adds the last row through the site.
func (g undoGuestbook) addRows() {
	g.t.Helper()
	g.db.addRows()
	text := rand.Text()
	guestbook.Sign(g.t, g.browser, text)
	g.db.entries = append(g.db.entries, text)
	g.db.wantAllRows()
}

// wantServing wants all rows in the database, and a version of the site that shows the newest one first.
func (g undoGuestbook) wantServing(version int) {
	g.t.Helper()
	g.db.wantAllRows()
	newest := g.db.entries[len(g.db.entries)-1]
	testkit.Must(g.t, harness.Await(within(g.t, bound), "the site shows the newest row", func(context.Context) error {
		return guestbook.Read(g.browser, "<ul><li>"+newest+"</li>")
	}))
	testkit.Must(g.t, guestbook.Read(g.browser, fmt.Sprintf("<h1>Version %d</h1>", version)))
}

// wantNothingToDeploy deploys the files of the restored version, which must neither send a layer, replace a pod nor run the migration.
func (g undoGuestbook) wantNothingToDeploy(version int) {
	g.t.Helper()
	const listPods = "kubectl get pods -n guestbook -o jsonpath={..metadata.uid}"
	pods := g.run(listPods)
	out := g.app.Deploy()
	if !strings.Contains(out, "No service changes") || !strings.Contains(out, "sent 0 of") {
		g.t.Error("a deploy of the restored version finds something to do")
	}
	g.want(listPods, pods)
	g.wantServing(version)
}
