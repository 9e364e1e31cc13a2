package mountstest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit"
)

// Hang mounts a file system on dir whose server never answers, like an NFS server that has stopped. Calls on it fail when the test ends.
func Hang(t *testing.T, dir string) {
	t.Helper()
	testkit.RequireRoot(t)
	server, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	testkit.Must(t, err)
	t.Cleanup(func() {
		unix.Close(server)
		_ = unix.Unmount(dir, unix.MNT_DETACH) // the code under test may have done so
	})
	testkit.Must(t, unix.Mount("hangs", dir, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other", server)))
}

// Device returns a loop device of 16 MiB that begins with content. The kernel frees it when the test has ended and nothing uses it.
func Device(t *testing.T, content string) string {
	t.Helper()
	testkit.RequireRoot(t)
	image, err := os.Create(filepath.Join(t.TempDir(), "image"))
	testkit.Must(t, err)
	defer image.Close()
	_, err = image.WriteString(content)
	testkit.Must(t, err)
	testkit.Must(t, image.Truncate(16<<20))
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	testkit.Must(t, err)
	defer control.Close()
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		testkit.Must(t, err)
		device, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
		testkit.Must(t, err)
		t.Cleanup(func() { device.Close() })
		config := unix.LoopConfig{Fd: uint32(image.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &config)
		if err != unix.EBUSY { // or another process was faster
			testkit.Must(t, err)
			return device.Name()
		}
	}
}
