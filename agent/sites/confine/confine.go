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

// Enter confines this process, which must run as root. The process is killed when its parent's thread ends.
func Enter() error {
	if err := emptyRoot(); err != nil {
		return fmt.Errorf("change to an empty root folder: %w", err)
	}
	if err := changeUser(); err != nil {
		return fmt.Errorf("change to the user %d: %w", User, err)
	}
	// A change of the user resets both settings. A process that is not dumpable cannot be traced by its own user.
	if err := errors.Join(unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0),
		unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)); err != nil {
		return fmt.Errorf("prctl: %w", err)
	}
	return FilterCalls()
}

// emptyRoot uses a file system that is mounted nowhere, so no path leads out of it.
func emptyRoot() error {
	tmpfs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(tmpfs)
	if err := unix.FsconfigCreate(tmpfs); err != nil {
		return err
	}
	root, err := unix.Fsmount(tmpfs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY|unix.MOUNT_ATTR_NOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	if err := unix.Fchdir(root); err != nil {
		return err
	}
	return unix.Chroot(".")
}

// changeUser uses the package syscall, which changes all threads. The kernel then clears their capabilities.
func changeUser() error {
	err := errors.Join(syscall.Setgroups(nil), syscall.Setresgid(User, User, User), syscall.Setresuid(User, User, User))
	if err != nil {
		return err
	}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return err
	}
	if sets[0].Permitted|sets[1].Permitted != 0 {
		return errors.New("the capabilities stay; start holt without SecureBits")
	}
	return nil
}
