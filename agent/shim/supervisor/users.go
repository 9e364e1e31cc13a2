//go:build linux && cgo

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// If a pod has a user namespace, that namespace must own the pod's other namespaces. Otherwise the pod's root could not
// configure its network or mount /proc and /sys. The kernel arranges this when one process creates all of them at once.

// idMappings maps the pod's IDs, starting at 0, to the given range on the host.
func idMappings(users *protocol.Users) []syscall.SysProcIDMap {
	return []syscall.SysProcIDMap{{ContainerID: 0, HostID: int(users.First), Size: int(users.Count)}}
}

// addUserNamespace makes the process create a user namespace, along with the pod's other shared namespaces.
func addUserNamespace(attr *syscall.SysProcAttr, users *protocol.Users) {
	attr.Cloneflags |= unix.CLONE_NEWUSER | unix.CLONE_NEWUTS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC
	attr.UidMappings = idMappings(users)
	attr.GidMappings = idMappings(users)
	attr.GidMappingsEnableSetgroups = true
	attr.Credential = &syscall.Credential{} // root in the new namespace, or it could not set anything up
}

// join puts the current thread into a namespace.
func join(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Setns(int(f.Fd()), 0); err != nil {
		return fmt.Errorf("join the pod's namespace %s: %w", filepath.Base(path), err)
	}
	return nil
}

// stagingDir is where containers with a user namespace find their root file systems. It exists on every machine and anyone
// may enter it. The mounts are in a private mount namespace, so other processes do not see them.
const stagingDir = "/dev/shm"

// onForkThread runs do on the thread that forks the container. A container with a user namespace cannot reach its root file
// system on the host, because its users may not enter the parent directories. For such a container, do runs in a temporary
// mount namespace that has rootfs below stagingDir, and the container inherits that view. rootfs may be empty if the
// container is already running.
func onForkThread(s *Supervisor, c *container, rootfs string, do func() error) (err error) {
	c.fork.Do(func() {
		if s.pod.Users == nil {
			err = do()
			return
		}
		var hostMounts *os.File
		hostMounts, err = os.Open("/proc/thread-self/ns/mnt")
		if err != nil {
			return
		}
		defer hostMounts.Close()
		// If staging fails, do is skipped, but the thread must still return to the host's namespace.
		err = stageRootfs(c.id(), rootfs)
		if err == nil {
			err = do()
		}
		if setnsErr := unix.Setns(int(hostMounts.Fd()), unix.CLONE_NEWNS); setnsErr != nil {
			err = errors.Join(err, fmt.Errorf("return to the host's mount namespace: %w", setnsErr))
		}
	})
	return err
}

// stageRootfs moves the current thread into a new mount namespace, and mounts rootfs below stagingDir. Even if it fails,
// the caller must return the thread to its previous namespace, which also removes these mounts.
func stageRootfs(id, rootfs string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create a mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_SLAVE|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("stop mounts from propagating to the host: %w", err)
	}
	source := ""
	if rootfs != "" { // open it first, because the tmpfs below may hide its path
		fd, err := unix.Open(rootfs, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &os.PathError{Op: "open", Path: rootfs, Err: err}
		}
		defer unix.Close(fd)
		source = fmt.Sprintf("/proc/thread-self/fd/%d", fd)
	}
	if err := unix.Mount("tmpfs", stagingDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0711,size=1m"); err != nil {
		return fmt.Errorf("mount %s: %w", stagingDir, err)
	}
	target := filepath.Join(stagingDir, id)
	if err := os.Mkdir(target, 0o700); err != nil {
		return err
	}
	if source == "" {
		return nil
	}
	if err := unix.Mount(source, target, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("bind the root file system: %w", err)
	}
	return nil
}

// withIDMapping adds the idmap option to bind mounts, so that files have the same owners in the pod as on the host. It
// skips overlays, which the kernel cannot map. An image's layers were mapped before its overlay was mounted.
func withIDMapping(mounts []specs.Mount) []specs.Mount {
	out := slices.Clone(mounts)
	for i := range out {
		var stat unix.Statfs_t
		if out[i].Type == "bind" && unix.Statfs(out[i].Source, &stat) == nil && stat.Type != unix.OVERLAYFS_SUPER_MAGIC {
			out[i].Options = append(slices.Clone(out[i].Options), "idmap")
		}
	}
	return out
}
