package loop

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
	"github.com/holt-project/holt/internal/testkit"
)

func newFile(t *testing.T) string {
	testkit.RequireRoot(t)
	t.Parallel()
	dir := t.TempDir()
	t.Cleanup(func() { testkit.Must(t, DetachBelow(dir)) })
	f, err := os.Create(filepath.Join(dir, "image"))
	testkit.Must(t, err)
	defer f.Close()
	testkit.Must(t, unix.Fallocate(int(f.Fd()), 0, 0, 8<<20))
	return f.Name()
}

func attach(t *testing.T, path string) string {
	t.Helper()
	device, err := Attach(path)
	testkit.Must(t, err)
	return device
}

func wantDevice(t *testing.T, path, want string) {
	t.Helper()
	if got, err := Find(path); got != want || err != nil {
		t.Fatalf("the file has the device %q, %v; want %q", got, err, want)
	}
}

func TestAFileHasOneDevice(t *testing.T) {
	path := newFile(t)
	testkit.Must(t, Check())
	wantDevice(t, path, "")
	device := attach(t, path)
	wantDevice(t, path, device)
	if again := attach(t, path); again != device {
		t.Errorf("the file has %s and %s", device, again)
	}
	testkit.Must(t, os.Truncate(path, 16<<20))
	testkit.Must(t, Resize(device))
	for name, want := range map[string]string{"size": "32768", "loop/dio": "1", "queue/logical_block_size": "512"} {
		if got := attribute(device, name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	for range 2 {
		testkit.Must(t, Detach(path))
		wantDevice(t, path, "")
	}
}

func TestNoRequestFreesBlocks(t *testing.T) {
	path := newFile(t)
	testkit.Must(t, withDevice(attach(t, path), 0, func(fd int) error {
		_ = unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 4<<20) // it may fail
		return unix.Fallocate(fd, unix.FALLOC_FL_ZERO_RANGE, 4<<20, 4<<20)
	}))
	var stat unix.Stat_t
	testkit.Must(t, unix.Stat(path, &stat))
	if stat.Blocks*512 < stat.Size {
		t.Errorf("the file has %d of %d bytes left", stat.Blocks*512, stat.Size)
	}
}

func TestAnOpenDeviceStays(t *testing.T) {
	for name, flags := range map[string]int{"as by a mount": unix.O_EXCL, "as by a pod": 0} {
		t.Run(name, func(t *testing.T) {
			path := newFile(t)
			device := attach(t, path)
			testkit.Must(t, withDevice(device, flags, func(int) error {
				if err := Detach(path); !errors.Is(err, unix.EBUSY) {
					t.Errorf("Detach: %v, want EBUSY", err)
				}
				attach(t, path)
				return nil
			}))
			wantDevice(t, path, device)
		})
	}
}

func TestDetachBelowFindsDeletedFiles(t *testing.T) {
	path := newFile(t)
	device := attach(t, path)
	testkit.Must(t, os.Remove(path))
	dir := filepath.Dir(path)
	testkit.Must(t, DetachBelow(dir[:len(dir)-1]))
	if attribute(device, backingFile) != path+" (deleted)" {
		t.Fatal("the device of another folder was detached")
	}
	testkit.Must(t, DetachBelow(dir))
	if attribute(device, backingFile) == path+" (deleted)" {
		t.Error("the device stays")
	}
}

func TestInAContainerWithoutDeviceFiles(t *testing.T) {
	path := newFile(t)
	testkit.Must(t, thread.Run(func() error {
		testkit.Must(t, unix.Unshare(unix.CLONE_NEWNS))
		testkit.Must(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
		testkit.Must(t, unix.Mount("tmpfs", "/dev", "tmpfs", 0, ""))
		if Check() == nil {
			t.Error("Check misses that /dev has no loop-control")
		}
		testkit.Must(t, unix.Mknod(control, unix.S_IFCHR|0o600, int(unix.Mkdev(10, 237))))
		wantDevice(t, path, attach(t, path))
		return nil
	}))
}
