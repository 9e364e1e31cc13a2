package mounts

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// fiThaw is FITHAW of linux/fs.h.
const fiThaw = 0xC0045878

// ThawBelow thaws the frozen (fsfreeze) file systems of disk images at or below dir. A process that waits for a frozen file
// system cannot be killed. If one is unmounted while frozen, it stays in the kernel forever, along with its loop device.
func ThawBelow(dir string) error {
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	if err != nil {
		return fmt.Errorf("listing mounts: %w", err)
	}
	for _, m := range mounts {
		if !strings.HasPrefix(m.Source, "/dev/loop") && !strings.HasPrefix(m.Source, "/dev/drbd") {
			continue // this may be one of the machine's own directories, frozen by another program
		}
		f, err := os.Open(m.Mountpoint)
		if err != nil {
			return err
		}
		err = unix.IoctlSetInt(int(f.Fd()), fiThaw, 0)
		// Nothing was written through f, so its Close cannot lose data.
		_ = f.Close()
		notFrozen := errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP)
		if err != nil && !notFrozen {
			return fmt.Errorf("thawing %s: %w", m.Mountpoint, err)
		}
	}
	return nil
}
