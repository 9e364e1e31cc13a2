package thread

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

const ownNetwork = "/proc/thread-self/ns/net"

// InNetwork calls f in the network namespace that is open as fd, and returns its error. Sockets and processes that f
// creates stay in that namespace. The thread is reused afterwards, so f must undo any other change that it makes to it.
func InNetwork(fd int, f func() error) error {
	return restoringNetwork(func() error {
		if err := unix.Setns(fd, unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the network namespace: %w", err)
		}
		return f()
	})
}

// NewNetwork creates a network namespace and returns a descriptor for it, which the caller must close.
func NewNetwork() (fd int, err error) {
	err = restoringNetwork(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("create a network namespace: %w", err)
		}
		fd, err = unix.Open(ownNetwork, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		return os.NewSyscallError("open "+ownNetwork, err)
	})
	return fd, err
}

// restoringNetwork is like Run, but moves the thread back to its network namespace and lets it live. That is cheaper, and
// does not kill the children that the thread has started.
func restoringNetwork(f func() error) error {
	return onNewGoroutine(func() error {
		runtime.LockOSThread()
		original, err := os.Open(ownNetwork)
		if err != nil {
			runtime.UnlockOSThread()
			return err
		}
		defer original.Close()
		err = f()
		// A thread that cannot return stays locked, so it exits with the goroutine.
		if unix.Setns(int(original.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
		return err
	})
}
