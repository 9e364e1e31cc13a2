package datadir_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
)

func TestLock(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "data")
	release, err := datadir.Lock(dir, "server")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := datadir.Lock(dir, "server"); err == nil || !strings.Contains(err.Error(), "in use by another server") {
		t.Errorf("taken twice: %v", err)
	}
	release()
	release, err = datadir.Lock(dir, "server")
	if err != nil {
		t.Fatalf("after its release: %v", err)
	}
	release()
}

// A child that another goroutine has forked has a copy of every descriptor until it executes its program.
func TestReleaseDoesNotWaitForAForkedChild(t *testing.T) {
	dir := t.TempDir()
	release, err := datadir.Lock(dir, "server")
	testkit.Must(t, err)
	descriptors, err := filepath.Glob("/proc/self/fd/*")
	testkit.Must(t, err)
	for _, descriptor := range descriptors {
		if target, _ := os.Readlink(descriptor); target != filepath.Join(dir, "lock") {
			continue
		}
		fd, err := strconv.Atoi(filepath.Base(descriptor))
		testkit.Must(t, err)
		childsCopy, err := syscall.Dup(fd)
		testkit.Must(t, err)
		defer syscall.Close(childsCopy)
	}
	release()

	release, err = datadir.Lock(dir, "server")
	testkit.Must(t, err)
	release()
}
