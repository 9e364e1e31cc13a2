//go:build linux

package program

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/bundled"
	"github.com/holt-project/holt/internal/testkit"
)

// script stands in for restic. It adds a line to the file PROGRAM.runs each time it runs.
func script(version string) []byte {
	return []byte("#!/bin/sh\necho >>\"$0.runs\"\necho 'restic " + version + " compiled with go1.26 on linux/amd64'\n")
}

func install(t *testing.T, dir, version string) string {
	t.Helper()
	path := filepath.Join(dir, "restic")
	testkit.Must(t, os.WriteFile(path, script(version), 0o700))
	return path
}

// machine has a holt without an embedded restic, and a PATH of two empty directories.
type machine struct {
	finder
	holtDir, cache string
	path           [2]string
}

func newMachine(t *testing.T) *machine {
	m := &machine{holtDir: t.TempDir(), cache: t.TempDir(), path: [2]string{t.TempDir(), t.TempDir()}}
	m.embedded = bundled.Program{Name: "restic", Files: fstest.MapFS{"restic.go": {}}}
	m.userCache = func() (string, error) { return m.cache, nil }
	m.executable = func() (string, error) { return filepath.Join(m.holtDir, "holt"), nil }
	t.Setenv("PATH", strings.Join(m.path[:], ":"))
	return m
}

func (m *machine) embed(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	testkit.Must(t, err)
	m.embedded.Files = fstest.MapFS{"restic.1.zst": {Data: encoder.EncodeAll(script("0.18.1"), nil)}}
}

func (m *machine) expect(t *testing.T, cacheDir, want string) {
	t.Helper()
	if got, err := m.find(t.Context(), cacheDir); err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestOrderOfTheSearch(t *testing.T) {
	m := newMachine(t)
	besideHolt := install(t, m.holtDir, "0.18.1")
	install(t, m.path[0], "0.14.0")
	onPath := install(t, m.path[1], "0.18.0")
	m.expect(t, "", besideHolt)
	testkit.Must(t, os.Remove(besideHolt))
	m.expect(t, "", onPath)

	m = newMachine(t)
	m.embed(t)
	install(t, m.holtDir, "0.18.1")
	install(t, m.path[0], "0.18.1")
	dataDir := t.TempDir()
	m.expect(t, dataDir, dataDir+"/restic.1/restic")
	m.expect(t, "", m.cache+"/restic.1/restic")
}

func TestVersions(t *testing.T) {
	for version, problem := range map[string]string{
		"0.18.0": "", "0.18.0-dev (compiled manually)": "", "0.100.0": "", "1.0.0": "",
		"0.17.3": "is version 0.17.3; install", "0.9.6": "is version 0.9.6; install", "unknown": "instead of a version",
	} {
		m := newMachine(t)
		path := install(t, m.path[0], version)
		if problem == "" {
			m.expect(t, "", path)
			continue
		}
		_, err := m.find(t.Context(), "")
		tooOld := version != "unknown"
		if err == nil || !strings.Contains(err.Error(), problem) || errors.Is(err, ErrMissing) != tooOld {
			t.Errorf("%s: got %v; want %q", version, err, problem)
		}
	}
}

func TestOnlySuccessIsRemembered(t *testing.T) {
	m := newMachine(t)
	if _, err := m.find(t.Context(), ""); !errors.Is(err, ErrMissing) {
		t.Errorf("without restic: %v", err)
	}
	path := install(t, m.path[0], "0.18.1")
	m.expect(t, "", path)
	m.expect(t, "", path)
	if runs, err := os.ReadFile(path + ".runs"); len(runs) != 1 {
		t.Errorf("restic ran %d times: %v", len(runs), err)
	}
	install(t, m.path[0], "0.9.6")
	if _, err := m.find(t.Context(), ""); !errors.Is(err, ErrMissing) {
		t.Errorf("after a downgrade: %v", err)
	}
}

func TestRelativeDirectoriesInPathAreIgnored(t *testing.T) {
	m := newMachine(t)
	t.Chdir(t.TempDir())
	testkit.Must(t, os.Mkdir("bin", 0o700))
	install(t, "bin", "0.18.1")
	t.Setenv("PATH", "bin")
	if path, err := m.find(t.Context(), ""); !errors.Is(err, ErrMissing) {
		t.Errorf("got %q, %v", path, err)
	}
}

func TestADeletedCacheIsUnpackedAgain(t *testing.T) {
	m := newMachine(t)
	m.embed(t)
	path := m.cache + "/restic.1/restic"
	for range 2 {
		testkit.Must(t, os.RemoveAll(m.cache))
		var group sync.WaitGroup
		for range 4 {
			group.Go(func() { m.expect(t, "", path) })
		}
		group.Wait()
		_, err := os.Stat(path)
		testkit.Must(t, err)
	}
}

func TestABusyFileIsRetriedUntilTheContextEnds(t *testing.T) {
	m := newMachine(t)
	path := install(t, m.path[0], "0.18.1")
	writer, err := os.OpenFile(path, os.O_WRONLY, 0)
	testkit.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	// A few kernels run a file that is open for writing, so success is fine too.
	if _, err := m.find(ctx, ""); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v; want the context's error", err)
	}
	testkit.Must(t, writer.Close())
	m.expect(t, "", path)
}

func TestNoexecDataDirectory(t *testing.T) {
	testkit.RequireRoot(t)
	noexec := t.TempDir()
	testkit.Must(t, unix.Mount("tmpfs", noexec, "tmpfs", unix.MS_NOEXEC, "size=1m"))
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(noexec, unix.MNT_DETACH)) })
	m := newMachine(t)
	m.embed(t)
	m.expect(t, noexec+"/server", m.cache+"/restic.1/restic")

	m = newMachine(t)
	m.embed(t)
	m.cache = noexec + "/cache"
	_, err := m.find(t.Context(), noexec+"/server")
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "without noexec") {
		t.Errorf("with no place to run it: %v", err)
	}
	m.expect(t, noexec+"/server", install(t, m.path[0], "0.18.1"))
}
