package volume

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// disk and memory create the directory for a volume of files. memory is for content that must not be written to a disk.
func disk(dir string) error { return os.MkdirAll(dir, 0o755) }

func memory(dir string) error { return MountTmpfs(dir, "mode=755") }

// MountTmpfs mounts a tmpfs on dir, unless one is mounted there already. Its pages stay out of swap if the kernel allows
// it.
func MountTmpfs(dir, options string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if mounted, err := mounts.Check(dir); err != nil || mounted {
		return err
	}
	mount := func(options string) error {
		return unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options)
	}
	if err := withNoSwap(mount, options, &noSwapRefused); err != nil {
		return fmt.Errorf("mount tmpfs on %s: %w", dir, err)
	}
	return nil
}

// noSwapRefused is set once the kernel has rejected noswap. The option is not tried again, because the kernel logs every
// attempt.
var noSwapRefused atomic.Bool

// withNoSwap mounts with the option noswap, or else without it. Kernels before 6.4 and user namespaces answer EINVAL.
func withNoSwap(mount func(options string) error, options string, refused *atomic.Bool) error {
	if !refused.Load() {
		if err := mount(options + ",noswap"); !errors.Is(err, unix.EINVAL) {
			return err
		}
	}
	err := mount(options)
	if err == nil {
		refused.Store(true)
	}
	return err
}
