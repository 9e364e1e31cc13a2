package confine

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// User is the user and group of a confined process. systemd leaves this number unused, and images prefer 65532 and above.
// It has 16 bits, so it also exists on a machine that is a container itself.
const User = 65521

// Enter confines this process, which must run as root. The process is killed when its parent's thread exits. If Enter
// fails, the process is only partly confined and must exit.
func Enter() error {
	if err := emptyRoot(); err != nil {
		return fmt.Errorf("change to an empty root directory: %w", err)
	}
	if err := changeUser(); err != nil {
		return fmt.Errorf("change to the user %d: %w", User, err)
	}
	// Changing the user resets both of these settings, so they must come after it. A process that is not dumpable cannot be
	// traced by its own user.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("make the process non-dumpable: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("set the parent death signal: %w", err)
	}
	return FilterCalls()
}

// emptyRoot changes the root to an empty file system that is not mounted anywhere, so no path leads out of it.
func emptyRoot() error {
	tmpfs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return fmt.Errorf("fsopen: %w", err)
	}
	defer unix.Close(tmpfs)
	if err := unix.FsconfigCreate(tmpfs); err != nil {
		return fmt.Errorf("fsconfig: %w", err)
	}
	root, err := unix.Fsmount(tmpfs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY|unix.MOUNT_ATTR_NOEXEC)
	if err != nil {
		return fmt.Errorf("fsmount: %w", err)
	}
	defer unix.Close(root)
	if err := unix.Fchdir(root); err != nil {
		return fmt.Errorf("fchdir: %w", err)
	}
	if err := unix.Chroot("."); err != nil {
		return fmt.Errorf("chroot: %w", err)
	}
	return nil
}

// changeUser switches to User. It uses package syscall, which changes all threads, and the kernel then clears their
// capabilities.
func changeUser() error {
	if err := syscall.Setgroups(nil); err != nil {
		return fmt.Errorf("setgroups: %w", err)
	}
	if err := syscall.Setresgid(User, User, User); err != nil {
		return fmt.Errorf("setresgid: %w", err)
	}
	if err := syscall.Setresuid(User, User, User); err != nil {
		return fmt.Errorf("setresuid: %w", err)
	}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return fmt.Errorf("capget: %w", err)
	}
	if sets[0].Permitted|sets[1].Permitted != 0 {
		return errors.New("the site process could not drop its Linux capabilities; remove SecureBits= from holt's systemd unit")
	}
	return nil
}
