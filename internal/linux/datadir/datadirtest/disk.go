package datadirtest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
)

const diskSize = 4 << 20

// Disk mounts a small tmpfs until the test ends, and returns its directory.
func Disk(t *testing.T) string {
	t.Helper()
	testkit.RequireRoot(t)
	dir := t.TempDir()
	testkit.Must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", diskSize)))
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// Fill takes all free space of a Disk, until empty is called.
func Fill(t *testing.T, dir string) (empty func()) {
	t.Helper()
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, diskSize+1), 0o600); !datadir.IsFull(err) {
		t.Fatalf("filling %s returned %v, want a full disk", dir, err)
	}
	return func() { testkit.Must(t, os.Remove(ballast)) }
}
