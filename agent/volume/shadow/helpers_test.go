package shadow

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/loop/looptest"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	testSettleTime = 30 * time.Millisecond
	// wholeSeconds is ext4 with inodes that are too small for nanoseconds.
	wholeSeconds = "ext4-seconds"
)

// newFileSystem mounts an empty file system, and returns its directory.
func newFileSystem(t testing.TB, fsType string, size int64) string {
	testkit.RequireRoot(t)
	dir := t.TempDir()
	device := "tmpfs"
	switch fsType {
	case diskimage.Ext4:
		device = looptest.NewDevice(t, size)
		testkit.Must(t, diskimage.Run("mkfs.ext4", "-q", "-b", "4096", "-I", "256", "-i", "4096", "-E", "nodiscard,lazy_journal_init", device))
	case wholeSeconds:
		fsType = diskimage.Ext4
		device = looptest.NewDevice(t, size)
		testkit.Must(t, diskimage.Run("mkfs.ext4", "-q", "-I", "128", "-E", "nodiscard,lazy_journal_init", device))
	case diskimage.XFS:
		device = looptest.NewDevice(t, size)
		testkit.Must(t, diskimage.Format(device, fsType))
	}
	testkit.Must(t, unix.Mount(device, dir, fsType, unix.MS_STRICTATIME, ""))
	t.Cleanup(func() {
		testkit.Await(t, "the file system is free", func() bool { return unix.Unmount(dir, 0) == nil })
	})
	return dir
}

// fixture is an empty volume and its shadow copy on one file system.
type fixture struct {
	*Copy
	t      testing.TB
	source string
}

func newFixture(t testing.TB, fsType string) *fixture {
	return fixtureIn(t, newFileSystem(t, fsType, 320<<20))
}

func fixtureIn(t testing.TB, dir string) *fixture {
	f := &fixture{Copy: &Copy{Dir: filepath.Join(dir, "shadow"), settleTime: testSettleTime}, t: t, source: filepath.Join(dir, "volume")}
	testkit.Must(t, os.Mkdir(f.source, 0o755))
	return f
}

// onFileSystems runs a test in parallel on ext4, on XFS with reflinks, and on any further types.
func onFileSystems(t *testing.T, test func(*testing.T, *fixture), more ...string) {
	t.Parallel()
	for _, fsType := range append(more, diskimage.Ext4, diskimage.XFS) {
		t.Run(fsType, func(t *testing.T) {
			t.Parallel()
			test(t, newFixture(t, fsType))
		})
	}
}

func (f *fixture) at(name string) string { return filepath.Join(f.source, name) }

func (f *fixture) write(name string, data []byte) {
	f.t.Helper()
	testkit.Must(f.t, os.MkdirAll(filepath.Dir(f.at(name)), 0o755))
	testkit.Must(f.t, os.WriteFile(f.at(name), data, 0o644))
}

// settle waits until everything that has been written counts as settled.
func (f *fixture) settle() {
	start := time.Now()
	testkit.Await(f.t, "the files are settled", func() bool { return time.Since(start) > f.settleTime })
}

func (f *fixture) update() Result {
	f.t.Helper()
	result, err := f.Update(f.t.Context(), f.source)
	testkit.Must(f.t, err)
	return result
}

// finish runs Finish, and checks that the copy equals the source.
func (f *fixture) finish() Result {
	f.t.Helper()
	result, err := f.Finish(f.t.Context(), f.source)
	testkit.Must(f.t, err)
	want := describeTree(f.t, f.source)
	got := describeTree(f.t, f.Path())
	for _, path := range slices.Concat(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
		if got[path] != want[path] {
			f.t.Fatalf("%q differs:\nsource: %s\ncopy:   %s", path, want[path], got[path])
		}
	}
	return result
}

// eachEntry visits everything but sockets, with paths that are relative to root.
func eachEntry(t testing.TB, root string, visit func(path string, st unix.Stat_t)) {
	t.Helper()
	testkit.Must(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type() != fs.ModeSocket {
			visit(strings.TrimPrefix(path, root), lstat(t, path))
		}
		return err
	}))
}

func lstat(t testing.TB, path string) unix.Stat_t {
	t.Helper()
	var st unix.Stat_t
	testkit.Must(t, unix.Lstat(path, &st))
	return st
}

// describeTree returns everything that a copy must preserve, by path. It shares no code with the package.
func describeTree(t testing.TB, root string) map[string]string {
	tree := map[string]string{}
	firstNames := map[uint64]string{}
	eachEntry(t, root, func(path string, st unix.Stat_t) {
		if _, seen := firstNames[st.Ino]; !seen {
			firstNames[st.Ino] = path
		}
		tree[path] = fmt.Sprintf("mode %o, owner %d:%d, mtime %v, device %d, first name %q, attributes %q, content %q",
			st.Mode, st.Uid, st.Gid, st.Mtim, st.Rdev, firstNames[st.Ino], describeXattrs(t, root+path), describeContent(t, root+path, st))
	})
	return tree
}

func describeContent(t testing.TB, path string, st unix.Stat_t) string {
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		data, err := os.ReadFile(path)
		testkit.Must(t, err)
		return fmt.Sprintf("%d bytes with the checksum %x", len(data), crc32.ChecksumIEEE(data))
	case unix.S_IFLNK:
		text, err := os.Readlink(path)
		testkit.Must(t, err)
		return text
	}
	return ""
}

func describeXattrs(t testing.TB, path string) (attributes []string) {
	buffer := make([]byte, 4096)
	size, err := unix.Llistxattr(path, buffer)
	testkit.Must(t, err)
	for name := range strings.SplitSeq(string(buffer[:size]), "\x00") {
		if name != "" && name != "security.selinux" && !strings.HasPrefix(name, "trusted.SGI_ACL") {
			size, err := unix.Lgetxattr(path, name, buffer)
			testkit.Must(t, err)
			attributes = append(attributes, name+"="+string(buffer[:size]))
		}
	}
	slices.Sort(attributes)
	return attributes
}

// ctimes returns the inode and the ctime of each path, by which restic tells whether it has changed.
func ctimes(t testing.TB, root string) map[string]string {
	stamps := map[string]string{}
	eachEntry(t, root, func(path string, st unix.Stat_t) { stamps[path] = fmt.Sprint(st.Ino, st.Ctim) })
	return stamps
}

func randomBytes(seed, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(data)
	return data
}

// overwrite writes into an existing file, and never opens a FIFO's other end or follows a symlink.
func overwrite(path string, data []byte, offset int64) error {
	file, err := os.OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.WriteAt(data, offset)
	return err
}

// mapFile maps a whole file, so that writes go to the file.
func mapFile(t testing.TB, path string) []byte {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	testkit.Must(t, err)
	defer file.Close()
	memory, err := unix.Mmap(int(file.Fd()), 0, int(lstat(t, path).Size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, unix.Munmap(memory)) })
	return memory
}

// acl returns an ACL in the kernel's format that lets one more user read.
func acl(user byte) []byte {
	return []byte{
		2, 0, 0, 0,
		0x01, 0, 7, 0, 0xff, 0xff, 0xff, 0xff, // the owner
		0x02, 0, 4, 0, user, 0, 0, 0,
		0x04, 0, 5, 0, 0xff, 0xff, 0xff, 0xff, // the group
		0x10, 0, 5, 0, 0xff, 0xff, 0xff, 0xff, // the mask
		0x20, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, // all others
	}
}

// bindCapability is the file capability CAP_NET_BIND_SERVICE.
var bindCapability = []byte{1, 0, 0, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}
