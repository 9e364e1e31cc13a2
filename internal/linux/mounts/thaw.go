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

// ThawBelow thaws the images at or below dir whose file systems are frozen (fsfreeze): a process that waits for one cannot be
// killed, and one that is unmounted stays in the kernel for ever, and its loop device too.
func ThawBelow(dir string) error {
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	if err != nil {
		return fmt.Errorf("listing mounts: %w", err)
	}
	for _, m := range mounts {
		if !strings.HasPrefix(m.Source, "/dev/loop") && !strings.HasPrefix(m.Source, "/dev/drbd") {
			continue // perhaps a folder of the machine's, which others freeze
		}
		f, err := os.Open(m.Mountpoint)
		if err != nil {
			return err
		}
		err = unix.IoctlSetInt(int(f.Fd()), fiThaw, 0)
		_ = f.Close()
		notFrozen := errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP)
		if err != nil && !notFrozen {
			return fmt.Errorf("thawing %s: %w", m.Mountpoint, err)
		}
	}
	return nil
}
