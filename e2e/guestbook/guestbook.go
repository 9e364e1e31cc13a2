package guestbook

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/enginetest"
)

// URL is the address of the site.
const URL = "https://guestbook.test"

// commandTimeout covers a build and a deploy on a busy machine.
const commandTimeout = 10 * time.Minute

// postgresEntrypoint obeys the variables of the public image.
const postgresEntrypoint = `echo "$POSTGRES_PASSWORD" >/tmp/password
[ -d "$PGDATA" ] || { initdb -N -E UTF8 --pwfile=/tmp/password && echo 'host all all all password' >>"$PGDATA/pg_hba.conf"; }
exec postgres -c 'listen_addresses=*'`

// Images returns a directory with the image that the nodes need to import, which is PostgreSQL's.
func Images(t *testing.T) string {
	postgres, err := debianimage.PostgresWith("docker.io/library/postgres:17", "bin/psql")
	testkit.Must(t, err)
	postgres.Uncompressed = true
	postgres.Config.Entrypoint = []string{"/bin/sh", "-c", postgresEntrypoint}
	dir := t.TempDir()
	testkit.Must(t, debianimage.Refresh(filepath.Join(dir, "postgres.tar"), postgres))
	return dir
}

// App is a copy of the example, and a Podman whose storage has the base image.
type App struct {
	// Project is the directory of the copy, which the test may edit.
	Project string

	t     *testing.T
	holt  string
	dir   string
	env   []string
	flags []string
}

// New prepares a deploy to the cluster of the kubeconfig.
func New(t *testing.T, programs harness.Programs, kubeconfig string) App {
	dir := t.TempDir()
	enginetest.Install(t, dir)
	env := append(os.Environ(), "KUBECONFIG="+kubeconfig, "SITE=guestbook.test", "DB_PASSWORD=secret", "PATH="+dir+":"+os.Getenv("PATH"))
	a := App{Project: filepath.Join(dir, "guestbook"), t: t, holt: programs.Holt, dir: dir, env: env}
	testkit.Must(t, os.CopyFS(a.Project, os.DirFS(filepath.Join(programs.Examples, "guestbook"))))
	python, err := debianimage.Python()
	testkit.Must(t, err)
	python.Uncompressed = true
	testkit.Must(t, debianimage.Refresh(filepath.Join(dir, "python.tar"), python))
	// The archive has no history, which the base of a build needs. Squashing writes one.
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM oci-archive:python.tar\nWORKDIR /"), 0o600))
	_, err = a.run("./podman", "build", "--squash-all", "--tag=docker.io/library/python:3-slim", ".")
	testkit.Must(t, err)
	return a
}

// In returns an App that deploys the same files to another namespace, with the host NAMESPACE.test.
func (a App) In(namespace string) App {
	a.env = append(slices.Clone(a.env), "SITE="+namespace+".test")
	a.flags = []string{"--namespace=" + namespace}
	return a
}

// Deploy runs holt deploy with the engine that HOLT_GUESTBOOK_ENGINE names, and returns its output.
func (a App) Deploy() string {
	a.t.Helper()
	out, err := a.TryDeploy()
	testkit.Must(a.t, err)
	return out
}

// TryDeploy is like Deploy, but leaves a failure to the caller.
func (a App) TryDeploy() (string, error) {
	a.t.Helper()
	args := []string{"deploy", "--yes", "--engine=" + os.Getenv("HOLT_GUESTBOOK_ENGINE"), a.Project}
	return a.run(a.holt, append(args, a.flags...)...)
}

func (a App) run(program string, args ...string) (string, error) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = a.dir
	cmd.Env = a.env
	began := time.Now()
	out, err := cmd.CombinedOutput()
	a.t.Logf("%s took %s:\n%s", cmd, time.Since(began).Round(100*time.Millisecond), out)
	return string(out), err
}

// Sign adds an entry.
func Sign(t *testing.T, browser *http.Client, text string) {
	t.Helper()
	resp, err := browser.PostForm(URL, url.Values{"text": {text}})
	testkit.Must(t, err)
	testkit.Must(t, resp.Body.Close())
}

// Read returns an error unless the page contains the text.
func Read(browser *http.Client, want string) error {
	resp, err := browser.Get(URL)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if page, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(page), want) {
		return fmt.Errorf("%s: %q lacks %q: %v", resp.Status, page, want, err)
	}
	return nil
}
