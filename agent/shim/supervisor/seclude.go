//go:build linux && cgo

package supervisor

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"github.com/opencontainers/runc/libcontainer/seccomp"
	"github.com/opencontainers/runc/libcontainer/specconv"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/profile"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// SecludeCommand is the argument that makes the shim's binary isolate itself from the host and become the pause process. It
// is followed by the directory of the pod whose namespaces to join, which may be empty.
const SecludeCommand = "seclude"

// Seclude gives up the process's access to the host, and then executes the pause process. Containers can see that process,
// and one that may use ptrace could take over any access that it kept. On success, protocol.ReadyFD is closed and Seclude
// does not return. On failure, it writes the error to that descriptor.
func Seclude(dir string) error {
	runtime.LockOSThread() // the following settings are per thread, so the same thread must call exec
	unix.CloseOnExec(protocol.ReadyFD)
	err := seclude(dir) // returns only on failure, so err is never nil
	// If the write fails, the shim has gone and there is nobody to tell.
	_, _ = io.WriteString(os.NewFile(protocol.ReadyFD, "ready"), err.Error())
	return err
}

// seclude does the work of Seclude. It undoes nothing if it fails, because the process then exits.
func seclude(dir string) error {
	// The parent-death signal is also a per-thread setting.
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("set the parent-death signal: %w", err)
	}
	if dir != "" {
		for _, name := range namespaces {
			if err := join(namespacePath(dir, name)); err != nil {
				return err
			}
		}
	}
	self, err := unix.Open("/proc/self/exe", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open the shim's program: %w", err)
	}
	libraries, err := sharedLibraries()
	if err != nil {
		return fmt.Errorf("find the shim's libraries: %w", err)
	}
	if err := enterEmptyRoot(libraries); err != nil {
		return fmt.Errorf("switch to an empty root file system: %w", err)
	}
	if err := dropPrivileges(); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	return execFile(self, []string{PauseName, PauseCommand}, append(os.Environ(), "LD_LIBRARY_PATH="+librariesDir))
}

// enterEmptyRoot switches to a read-only root that contains only the libraries. The process must already have its own mount
// namespace. If it fails, the process must exit, which also removes the mounts.
func enterEmptyRoot(libraries map[string]string) error {
	if err := unix.Mount("", "/", "", unix.MS_PRIVATE|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	if err := mountRoot(libraries); err != nil {
		return fmt.Errorf("mount the new root: %w", err)
	}
	if err := unix.Chdir(stagingDir); err != nil {
		return fmt.Errorf("enter the new root: %w", err)
	}
	if err := unix.PivotRoot(".", "."); err != nil { // the old root is now on top of the new one
		return fmt.Errorf("pivot_root: %w", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount the old root: %w", err)
	}
	return unix.Chdir("/")
}

// mountRoot mounts a read-only tmpfs with the libraries at stagingDir. If it fails, the mount stays until the process
// exits.
func mountRoot(libraries map[string]string) error {
	const flags = unix.MS_NOSUID | unix.MS_NODEV
	if len(libraries) == 0 {
		return unix.Mount("tmpfs", stagingDir, "tmpfs", flags|unix.MS_NOEXEC|unix.MS_RDONLY, "size=4k")
	}
	if err := unix.Mount("tmpfs", stagingDir, "tmpfs", flags, "size=32m"); err != nil {
		return err
	}
	if err := copyLibraries(stagingDir, libraries); err != nil {
		return err
	}
	return unix.Mount("", stagingDir, "", flags|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

// dropPrivileges drops all capabilities of the thread and of what it executes, and limits them to the system calls of an
// ordinary container.
func dropPrivileges() error {
	for c := uintptr(0); ; c++ {
		err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0)
		if errors.Is(err, unix.EINVAL) {
			break // past the kernel's last capability
		}
		if err != nil {
			return fmt.Errorf("reduce the bounding set: %w", err)
		}
	}
	head := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var none [2]unix.CapUserData
	if err := unix.Capset(&head, &none[0]); err != nil {
		return fmt.Errorf("capset: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set no_new_privs: %w", err)
	}
	if !seccomp.Enabled {
		return nil
	}
	filter, err := specconv.SetupSeccomp(profile.DefaultSeccomp(nil))
	if err != nil {
		return err
	}
	_, err = seccomp.InitSeccomp(filter)
	return err
}

// execFile is like execve, for a program that is open as fd but no longer has a reachable path.
func execFile(fd int, args, env []string) error {
	argv, err := syscall.SlicePtrFromStrings(args)
	if err != nil {
		return err
	}
	envv, err := syscall.SlicePtrFromStrings(env)
	if err != nil {
		return err
	}
	var empty [1]byte
	_, _, errno := unix.RawSyscall6(unix.SYS_EXECVEAT, uintptr(fd), uintptr(unsafe.Pointer(&empty[0])),
		uintptr(unsafe.Pointer(&argv[0])), uintptr(unsafe.Pointer(&envv[0])), unix.AT_EMPTY_PATH, 0)
	return fmt.Errorf("execute the pause process: %w", errno)
}
