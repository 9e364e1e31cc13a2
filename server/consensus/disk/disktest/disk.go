//go:build linux

package disktest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
)

// Disk is a mounted file system. It is unmounted when the test ends.
type Disk struct {
	// Dir is an empty directory on the disk.
	Dir string

	t       testing.TB
	ballast *os.File
}

// Tmpfs mounts a tmpfs of size bytes.
func Tmpfs(t testing.TB, size int64) *Disk {
	t.Helper()
	testkit.RequireRoot(t)
	root := t.TempDir()
	testkit.Must(t, unix.Mount("tmpfs", root, "tmpfs", 0, fmt.Sprintf("size=%d", size)))
	return mountedAt(t, root)
}

// Ext4 mounts an ext4 file system of size bytes on a loop device.
func Ext4(t testing.TB, size int64) *Disk {
	t.Helper()
	testkit.RequireRoot(t)
	image := filepath.Join(t.TempDir(), "image")
	root := t.TempDir()
	testkit.Must(t, os.WriteFile(image, nil, 0o600))
	testkit.Must(t, os.Truncate(image, size))
	for _, args := range [][]string{{"mkfs.ext4", "-q", image}, {"mount", "-o", "loop", image, root}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	return mountedAt(t, root)
}

func mountedAt(t testing.TB, root string) *Disk {
	t.Helper()
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(root, unix.MNT_DETACH)) })
	ballast, err := os.OpenFile(filepath.Join(root, "ballast"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, ballast.Close()) })
	d := &Disk{Dir: filepath.Join(root, "data"), t: t, ballast: ballast}
	testkit.Must(t, os.Mkdir(d.Dir, 0o700))
	return d
}

// Fill takes all free space, as a pod that runs as root would.
func (d *Disk) Fill() {
	d.t.Helper()
	for piece := make([]byte, 1<<20); len(piece) >= 512; {
		_, err := d.ballast.Write(piece)
		if !datadir.IsFull(err) {
			testkit.Must(d.t, err)
			continue
		}
		testkit.Must(d.t, d.ballast.Sync()) // ext4 then returns what it had set aside for the pending writes
		piece = piece[:len(piece)/2]
	}
}

// Empty frees the space that Fill has taken.
func (d *Disk) Empty() {
	d.t.Helper()
	testkit.Must(d.t, d.ballast.Truncate(0))
	testkit.Must(d.t, d.ballast.Sync())
}
