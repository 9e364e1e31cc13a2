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

// SecludeCommand is the argument by which the shim's binary becomes a pause that has nothing of the machine. The folder of a
// pod whose namespaces are to be joined may follow.
const SecludeCommand = "seclude"

// Seclude gives up all that the process has of the machine, and becomes a pause: containers see it among their processes,
// and one that may trace others could take what it has. It returns only if that fails, and says why on protocol.ReadyFD,
// which is closed otherwise.
func Seclude(dir string) error {
	runtime.LockOSThread() // what follows is the thread's, until the program is begun anew on it
	unix.CloseOnExec(protocol.ReadyFD)
	err := seclude(dir)
	_, _ = io.WriteString(os.NewFile(protocol.ReadyFD, "ready"), err.Error())
	return err
}

func seclude(dir string) error {
	// The parent-death signal is the thread's, too.
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return err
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
	if err := leaveRoot(libraries); err != nil {
		return fmt.Errorf("leave the machine's files: %w", err)
	}
	if err := dropRights(); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	return execFile(self, []string{PauseName, PauseCommand}, append(os.Environ(), "LD_LIBRARY_PATH="+librariesIn))
}

// leaveRoot leaves the process a read-only root with nothing but the libraries. It has mounts of its own already.
func leaveRoot(libraries map[string]string) error {
	if err := unix.Mount("", "/", "", unix.MS_PRIVATE|unix.MS_REC, ""); err != nil {
		return err
	}
	if err := mountRoot(libraries); err != nil {
		return err
	}
	if err := unix.Chdir(rootsIn); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil { // the old root is now on top of the new one
		return err
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return err
	}
	return unix.Chdir("/")
}

func mountRoot(libraries map[string]string) error {
	const flags = unix.MS_NOSUID | unix.MS_NODEV
	if len(libraries) == 0 {
		return unix.Mount("tmpfs", rootsIn, "tmpfs", flags|unix.MS_NOEXEC|unix.MS_RDONLY, "size=4k")
	}
	if err := unix.Mount("tmpfs", rootsIn, "tmpfs", flags, "size=32m"); err != nil {
		return err
	}
	if err := copyLibraries(rootsIn, libraries); err != nil {
		return err
	}
	return unix.Mount("", rootsIn, "", flags|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

// dropRights leaves the thread, and what it executes, no capability and the system calls of an ordinary container.
func dropRights() error {
	for c := uintptr(0); ; c++ {
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); errors.Is(err, unix.EINVAL) {
			break // the kernel has no more
		} else if err != nil {
			return err
		}
	}
	head := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var none [2]unix.CapUserData
	if err := unix.Capset(&head, &none[0]); err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	if !seccomp.Enabled {
		return nil
	}
	filter, err := specconv.SetupSeccomp(profile.DefaultSeccomp(nil))
	if err == nil {
		_, err = seccomp.InitSeccomp(filter)
	}
	return err
}

// execFile is execve for a program that no path leads to any more.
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
	return fmt.Errorf("begin the pause: %w", errno)
}
