package diskimage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/busy"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// notForFileSystem are the options of mount(8) that belong to one mount point, or to mount(8) itself.
const notForFileSystem = "ro rw suid nosuid dev nodev exec noexec atime noatime diratime nodiratime relatime norelatime strictatime " +
	"defaults auto noauto nofail _netdev"

// Mount repairs the file system on a device if necessary, and mounts it read-write. Options that apply to a mount point,
// such as ro, are ignored.
// If it fails, nothing is mounted, but dir may have been created. Unmount removes it.
func Mount(device, dir, fsType string, options []string) error {
	if fsType == Ext4 {
		if err := checkExt4(device, "-p"); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	config, err := unix.Fsopen(fsType, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return fmt.Errorf("the kernel does not support %s: %w; run modprobe %s", fsType, err, fsType)
	}
	defer unix.Close(config)
	own := "noinit_itable" // the unused parts of an image are zeros already
	if fsType == XFS {
		own = "nouuid" // a clone has the UUID of its source
	}
	for option := range strings.SplitSeq(own+","+strings.Join(options, ","), ",") {
		if err := setOption(config, option); err != nil {
			return fmt.Errorf("%s rejects the mount option %q: %w; correct the mountOptions of the PersistentVolume", fsType, option, err)
		}
	}
	err = unix.FsconfigSetString(config, "source", device)
	if err == nil {
		err = unix.FsconfigCreate(config)
	}
	if err != nil {
		return fmt.Errorf("mount %s as %s with the options %q: %w; see dmesg on the node for the reason", device, fsType, options, err)
	}
	mount, err := unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("mount %s: %w", device, err)
	}
	defer unix.Close(mount)
	return os.NewSyscallError("mount at "+dir, unix.MoveMount(mount, "", unix.AT_FDCWD, dir, unix.MOVE_MOUNT_F_EMPTY_PATH))
}

func setOption(config int, option string) error {
	if option == "" || slices.Contains(strings.Fields(notForFileSystem), option) {
		return nil
	}
	if key, value, ok := strings.Cut(option, "="); ok {
		return unix.FsconfigSetString(config, key, value)
	}
	return unix.FsconfigSetFlag(config, option)
}

// Unmount undoes Mount, if dir is mounted. It then removes dir, which also detaches the copies of the mount in other mount
// namespaces.
func Unmount(dir string) error {
	// At returns false if it cannot tell. If dir is mounted after all, Remove fails with EBUSY below.
	if mounts.At(dir) {
		// A file system that is unmounted while it is frozen keeps its device, so give up if a later thaw may succeed. Other
		// errors come from a file system that has failed, which has to be unmounted in any case.
		err := Thaw(dir)
		if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM) || errors.Is(err, unix.EINTR) {
			return err
		}
		err = busy.Retry(func() error { return unix.Unmount(dir, unix.UMOUNT_NOFOLLOW) })
		if err != nil {
			return fmt.Errorf("unmount %s: %w", dir, err)
		}
	}
	if err := os.Remove(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func checkExt4(device, flags string) error {
	if err := Check(Ext4); err != nil {
		return err
	}
	const repaired = 3 // exit codes 1 to 3 mean that e2fsck has fixed the errors
	const damaged = 4  // errors remain
	err := Run("e2fsck", flags, device)
	exit, ok := errors.AsType[*exec.ExitError](err)
	switch {
	case ok && exit.ExitCode() > 0 && exit.ExitCode() <= repaired:
		return nil
	case ok && exit.ExitCode() == damaged:
		return fmt.Errorf("the file system is damaged; copy the disk image, and repair it with e2fsck: %w", err)
	}
	return err
}

// GrowsMounted reports whether the kernel lets this process grow a mounted file system. ext4 demands CAP_SYS_RESOURCE.
func GrowsMounted(fsType string) bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	hasCapability := err == nil && sets[0].Effective&(1<<unix.CAP_SYS_RESOURCE) != 0
	return fsType != Ext4 || hasCapability
}

// Grow grows a file system to the size of its device. The file system must be mounted at dir if GrowsMounted is true, and
// unmounted otherwise. Grow is safe to repeat.
func Grow(device, dir, fsType string) error {
	if err := Check(fsType); err != nil {
		return err
	}
	if fsType == XFS {
		return Run("xfs_growfs", "-d", dir)
	}
	// For ext4, GrowsMounted is false if the process's capabilities cannot be read.
	if !GrowsMounted(fsType) {
		if err := checkExt4(device, "-fp"); err != nil {
			return err
		}
	}
	return Run("resize2fs", device)
}
