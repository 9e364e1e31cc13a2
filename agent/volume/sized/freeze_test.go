package sized

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/testkit"
)

// setMayThaw gives or takes the capability that a thaw needs. It affects only the calling thread.
func setMayThaw(t *testing.T, may bool) {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	testkit.Must(t, unix.Capget(&header, &sets[0]))
	sets[0].Effective &^= 1 << unix.CAP_SYS_ADMIN
	if may {
		sets[0].Effective |= 1 << unix.CAP_SYS_ADMIN
	}
	testkit.Must(t, unix.Capset(&header, &sets[0]))
}

func TestAFailedThawKeepsItsMarkerUntilARetrySucceeds(t *testing.T) {
	testkit.RequireRoot(t)
	dir := t.TempDir()
	v := &volume{dir: dir, image: filepath.Join(dir, "image"), mountDir: filepath.Join(dir, "mount")}
	testkit.Must(t, os.WriteFile(v.image, nil, 0o600))
	testkit.Must(t, os.Truncate(v.image, 16<<20))
	testkit.Must(t, diskimage.Format(v.image, diskimage.Ext4))
	device, err := loop.Attach(v.image)
	testkit.Must(t, err)
	t.Cleanup(func() {
		testkit.Await(t, "the image is unmounted", func() bool { return diskimage.Unmount(v.mountDir) == nil && loop.Detach(v.image) == nil })
	})
	testkit.Must(t, diskimage.Mount(device, v.mountDir, diskimage.Ext4, nil))
	hasMarker := func() bool {
		_, err := os.Stat(v.file(frozenFile))
		return err == nil
	}

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer setMayThaw(t, true)
	err = v.whileFrozen(func() error {
		setMayThaw(t, false)
		return nil
	})
	if !errors.Is(err, unix.EPERM) || !hasMarker() {
		t.Errorf("after a failed thaw: error %v, marker %t", err, hasMarker())
	}
	testkit.Must(t, os.WriteFile(v.file(frozenFile), nil, 0o600)) // so that the retry is checked on its own
	if err := v.thawIfLeftFrozen(); !errors.Is(err, unix.EPERM) || !hasMarker() {
		t.Errorf("after a failed retry: error %v, marker %t", err, hasMarker())
	}

	setMayThaw(t, true)
	// Freezing works only if the earlier freeze was undone.
	if err := v.whileFrozen(func() error { return nil }); err != nil || hasMarker() {
		t.Errorf("once thawing works: error %v, marker %t", err, hasMarker())
	}
}
