package sized_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/agent/volume/sized/sizedtest"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	here = sizedtest.Name
	mib  = 1 << 20
)

// least are small sizes for each type of volume.
var least = map[string]int64{"ext4": 16 * mib, "xfs": 300 * mib, "": 4 * mib}

type node struct {
	*testing.T
	*sizedtest.Node
	host *host
}

// host is a node's disk.
type host struct{ image, dir, fsType string }

// newNode starts an agent on a disk of its own.
func newNode(t *testing.T, hostType string, size int64, configure ...func(*sized.Config)) *node {
	testkit.RequireRoot(t)
	t.Parallel()
	dir := t.TempDir()
	h := &host{filepath.Join(dir, "disk"), filepath.Join(dir, "data"), hostType}
	testkit.Must(t, os.WriteFile(h.image, nil, 0o600))
	testkit.Must(t, os.Truncate(h.image, size))
	testkit.Must(t, diskimage.Format(h.image, hostType))
	h.mount(t)
	t.Cleanup(func() { h.unmount(t) })
	n := &node{t, sizedtest.New(t, h.dir), h}
	for _, f := range configure {
		f(&n.Config)
	}
	n.Start(true)
	return n
}

func (h *host) mount(t *testing.T) {
	device, err := loop.Attach(h.image)
	testkit.Must(t, err)
	testkit.Must(t, diskimage.Mount(device, h.dir, h.fsType, nil))
}

func (h *host) unmount(t *testing.T) {
	testkit.Await(t, "the host's disk is unmounted", func() bool { return diskimage.Unmount(h.dir) == nil && loop.Detach(h.image) == nil })
}

func (n *node) await(what string, holds func() bool) {
	n.Helper()
	testkit.Await(n.T, what, holds)
}

// make creates a record, and waits until the volume has its full size.
func (n *node) make(name string, spec copies.Spec) {
	n.Helper()
	n.Create(name, spec)
	n.awaitCapacity(name, spec.Request)
}

func (n *node) makeSmall(name, fsType string) {
	n.Helper()
	n.make(name, copies.Spec{Request: least[fsType], FSType: fsType})
}

func (n *node) awaitCapacity(name string, size int64) {
	n.Helper()
	defer func() {
		if n.Failed() {
			n.Logf("%s is %+v", name, n.Spec(name))
		}
	}()
	n.await(name+" has its capacity", func() bool {
		s := n.Spec(name)
		return s.Capacity == size && s.On(here).Problem == ""
	})
}

func (n *node) awaitProblem(name, text string) {
	n.Helper()
	n.await(name+" has the problem "+text, func() bool { return strings.Contains(n.Spec(name).On(here).Problem, text) })
}

func (n *node) resize(name string, size int64) {
	n.Change(name, func(v *copies.VolumeCopies) { v.Spec.Request = size })
}

func (n *node) delete(name string) {
	n.Change(name, func(v *copies.VolumeCopies) { v.DeletionTimestamp = new(metav1.Now()) })
}

func (n *node) awaitRemoved(name string) {
	n.Helper()
	n.await(name+" is removed", func() bool { return n.Spec(name).On(here) == nil })
	if _, err := os.Stat(n.Dir(name)); !os.IsNotExist(err) {
		n.Errorf("the folder of %s stays: %v", name, err)
	}
}

func (n *node) tryUse(pod types.UID, name string) (string, error) {
	return n.Use(n.Context(), sized.Use{Pod: pod, Name: name, Block: n.Spec(name).FSType == ""})
}

// use returns a file in the volume, or its device.
func (n *node) use(pod types.UID, name string) (file string) {
	n.Helper()
	path, err := n.tryUse(pod, name)
	testkit.Must(n.T, err)
	if n.Spec(name).FSType == "" {
		return path
	}
	return filepath.Join(path, "file")
}

func (n *node) refuses(name, why string) {
	n.Helper()
	_, err := n.tryUse("refused", name)
	n.wantError(err, why)
}

func (n *node) wantError(err error, text string) {
	n.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		n.Fatalf("the error is %v, want %q", err, text)
	}
}

func (n *node) release(pod types.UID, name string) {
	n.Helper()
	testkit.Must(n.T, n.Release(n.Context(), pod, name))
}

// isOpen reports whether the volume is mounted or has a loop device.
func (n *node) isOpen(name string) bool {
	device, err := loop.Find(n.ImagePath(name))
	return device != "" || err != nil || mounts.At(filepath.Join(n.Config.MountDir, name))
}

func (n *node) wantReserved(name string) {
	n.Helper()
	got := diskimage.Reserved(n.ImagePath(name))
	want := n.Spec(name).On(here).Size
	if got < want || want == 0 {
		n.Errorf("%s has reserved %d of %d bytes", name, got, want)
	}
}

// write puts text at the beginning of a file or device. flags may be O_SYNC.
func (n *node) write(path, text string, flags int) {
	n.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flags, 0o600)
	testkit.Must(n.T, err)
	defer f.Close()
	_, err = f.WriteString(text)
	testkit.Must(n.T, err)
}

func (n *node) wantText(path, want string) {
	n.Helper()
	got, err := os.ReadFile(path)
	if !strings.HasPrefix(string(got), want) {
		n.Fatalf("%s has %.20q, %v; want %q", path, got, err, want)
	}
}

// fill writes a new file until the first error.
func fill(path string) error {
	f, err := os.Create(path)
	for block := []byte(strings.Repeat("x", 64<<10)); err == nil; {
		_, err = f.Write(block)
	}
	if syncErr := f.Sync(); syncErr != nil {
		err = syncErr
	}
	f.Close()
	return err
}

// sizeAt returns the size of the file system that has a file, or of a device.
func (n *node) sizeAt(path string) int64 {
	var stat unix.Statfs_t
	if strings.HasPrefix(path, "/dev/") {
		size, _ := diskimage.Size(path)
		return size
	}
	testkit.Must(n.T, unix.Statfs(path, &stat))
	return int64(stat.Blocks) * int64(stat.Bsize)
}
