package localcluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

const netnsDir = "/run/netns"

// inNetNS calls f with a handle to the namespace and a netlink handle that operates inside it. f itself does not run in the
// namespace. The error wraps os.ErrNotExist if there is no such namespace. A namespace whose file cannot be checked counts
// as missing.
func inNetNS(name string, f func(netns.NsHandle, *netlink.Handle) error) error {
	if !isNetNS(filepath.Join(netnsDir, name)) {
		return fmt.Errorf("network namespace %s: %w", name, os.ErrNotExist)
	}
	ns, err := netns.GetFromName(name)
	if err != nil {
		return fmt.Errorf("opening the network namespace %s: %w", name, err)
	}
	defer func() { _ = ns.Close() }()
	inside, err := netlink.NewHandleAt(ns)
	if err != nil {
		return fmt.Errorf("opening a netlink socket in %s: %w", name, err)
	}
	defer inside.Close()
	return f(ns, inside)
}

// makeNetNS creates a named network namespace as described in ip-netns(8), unless it already exists. If it fails, an empty
// file may be left, which the next call reuses and removeNetNS removes.
func makeNetNS(name string) error {
	file := filepath.Join(netnsDir, name)
	// A file that cannot be checked counts as missing, so the steps below create the namespace or report the problem.
	if isNetNS(file) {
		return nil
	}
	if err := os.MkdirAll(netnsDir, 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_CREATE|os.O_RDONLY, 0o444)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	return onDisposableThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("unsharing the network namespace: %w", err)
		}
		if err := unix.Mount("/proc/thread-self/ns/net", file, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mounting the namespace on %s: %w", file, err)
		}
		return nil
	})
}

func removeNetNS(name string) error {
	file := filepath.Join(netnsDir, name)
	err := unmountAndRemove(file)
	if !errors.Is(err, unix.EBUSY) {
		return err
	}
	// ip-netns(8) has mounted the directory over itself, which hides the file's original mount. Uncover it in a private
	// mount namespace. Removing the file there also detaches its mounts in all other namespaces.
	return onDisposableThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return fmt.Errorf("unsharing the mount namespace: %w", err)
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fmt.Errorf("making all mounts private: %w", err)
		}
		// Remove one covering mount at a time. If none can be unmounted, the last EBUSY is returned.
		for errors.Is(err, unix.EBUSY) && unix.Unmount(netnsDir, unix.MNT_DETACH) == nil {
			err = unmountAndRemove(file)
		}
		return err
	})
}

func unmountAndRemove(file string) error {
	// isNetNS is also false if the file cannot be checked. Remove then reports the problem.
	for isNetNS(file) {
		if err := unix.Unmount(file, unix.MNT_DETACH); err != nil {
			return fmt.Errorf("unmounting the network namespace %s: %w", file, err)
		}
	}
	if err := os.Remove(file); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// isNetNS reports whether a namespace is mounted on the file. It returns false if the file cannot be checked.
func isNetNS(file string) bool {
	var st unix.Statfs_t
	return unix.Statfs(file, &st) == nil && st.Type == unix.NSFS_MAGIC
}
