package diskimage

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/testkit"
)

// mounted returns an ext4 file system of 32 MiB, and its image.
func mounted(t *testing.T) (dir, image string) {
	testkit.RequireRoot(t)
	t.Parallel()
	image = filepath.Join(t.TempDir(), "image")
	dir = filepath.Join(t.TempDir(), "mount")
	testkit.Must(t, Create(image, 32<<20, func(f *os.File) error { return Format(f.Name(), Ext4) }))
	device, err := loop.Attach(image)
	testkit.Must(t, err)
	t.Cleanup(func() {
		testkit.Await(t, "the image is free", func() bool { return Unmount(dir) == nil && loop.Detach(image) == nil })
	})
	testkit.Must(t, Mount(device, dir, Ext4, []string{"defaults,noatime", "commit=7"}))
	return dir, image
}

func TestAFullDiskLeavesNoPartOfAnImage(t *testing.T) {
	dir, _ := mounted(t)
	path := filepath.Join(dir, "image")
	punch := func(f *os.File) error { // as some versions of mkfs do
		return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 1<<20)
	}
	err := Create(path, 64<<20, punch)
	if left, _ := filepath.Glob(path + "*"); !errors.Is(err, unix.ENOSPC) || len(left) > 0 {
		t.Fatalf("Create: %v, and %v is left", err, left)
	}
	testkit.Must(t, Create(path, 8<<20, punch))
	err = Extend(path, 64<<20)
	if size, _ := Size(path); !errors.Is(err, unix.ENOSPC) || size != 8<<20 || Reserved(path)>>20 != 8 {
		t.Errorf("Extend: %v; the image has %d bytes, and takes %d", err, size, Reserved(path))
	}
}

func TestAKilledProcessLeavesNothingFrozen(t *testing.T) {
	const env = "HOLT_TEST_FREEZE"
	if dir := os.Getenv(env); dir != "" {
		t.Fatal(WhileFrozen(dir, func() error { return unix.Kill(os.Getpid(), unix.SIGKILL) }))
	}
	dir, _ := mounted(t)
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), env+"="+dir)
	if out, err := child.CombinedOutput(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Fatalf("the child: %v\n%s", err, out)
	}
	testkit.Await(t, "the file system is thawed", func() bool { return ioctl(dir, freezeRequest) == nil })
	if err := WhileFrozen(dir, nil); err != ErrFrozen || ioctl(dir, thawRequest) != nil {
		t.Errorf("the freeze of another program has not stayed: %v", err)
	}
}

func TestExt4HasOnlyThePinnedFeatures(t *testing.T) {
	_, image := mounted(t)
	text, err := Output("dumpe2fs", "-h", image)
	testkit.Must(t, err)
	_, text, _ = strings.Cut(text, "Filesystem features:")
	text, _, _ = strings.Cut(strings.Replace(text, "needs_recovery", "", 1), "\n")
	got := strings.Fields(text)
	want := strings.Split(ext4Features, ",")[1:]
	if !slices.Equal(got, want) {
		t.Errorf("the features are %v, want %v", got, want)
	}
}

func TestAnOlderMkfsGetsOnlyItsOwnFeatures(t *testing.T) {
	got := strings.Join(knownFeatures("/* metadata */ [-m crc=0|1,finobt=0|1,uuid=xxx]\n[-i perblock=n,sparse=0|1]"), " ")
	if want := "-m crc=1 -m finobt=1 -i sparse=1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAMissingProgramNamesItsPackage(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for fsType, want := range map[string]string{Ext4: "install the package e2fsprogs", XFS: "install the package xfsprogs", "vfat": "unknown"} {
		if err := Format("image", fsType); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", fsType, err, want)
		}
	}
}

// A child process holds its parent's open files between fork and exec, so any mount of the agent can be busy for a moment.
func TestUnmountWaitsForAFileThatIsAboutToBeClosed(t *testing.T) {
	dir, _ := mounted(t)
	file, err := os.Create(filepath.Join(dir, "file"))
	testkit.Must(t, err)
	if err := Unmount(dir); !errors.Is(err, unix.EBUSY) {
		t.Fatalf("with an open file, the error is %v, want EBUSY", err)
	}
	time.AfterFunc(100*time.Millisecond, func() { _ = file.Close() })
	testkit.Must(t, Unmount(dir))
}
