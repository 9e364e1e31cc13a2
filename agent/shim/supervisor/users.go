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

// With users of its own, a pod's namespaces belong to its user namespace: only then is the pod's root the master of its
// network, and may mount its /proc and /sys. A process that is started in all of them at once has the kernel see to that.

// mapping lets a pod's users, from 0 on, be those of the range.
func mapping(users *protocol.Users) []syscall.SysProcIDMap {
	return []syscall.SysProcIDMap{{ContainerID: 0, HostID: int(users.First), Size: int(users.Count)}}
}

// ownUsers are the attributes of a process that makes the namespaces of a pod with users of its own.
func ownUsers(attr *syscall.SysProcAttr, users *protocol.Users) {
	attr.Cloneflags |= unix.CLONE_NEWUSER | unix.CLONE_NEWUTS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC
	attr.UidMappings, attr.GidMappings = mapping(users), mapping(users)
	attr.GidMappingsEnableSetgroups = true
	attr.Credential = &syscall.Credential{} // root within: it could not do anything else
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

// rootsIn is where containers with users of their own find their root file systems: a folder that every machine has, and
// that everybody may enter. Nobody else sees them there.
const rootsIn = "/dev/shm"

// apart runs do on the thread that forks the container. With users of its own, a container cannot go the way to its root file
// system on the machine, which is closed to them. So do has a view of the machine's mounts in which the container's is at
// rootsIn; the container takes it along. rootfs may be empty for a container that has begun.
func apart(s *Supervisor, c *container, rootfs string, do func() error) (err error) {
	c.fork.do(func() {
		if s.pod.Users == nil {
			err = do()
			return
		}
		machine, opened := os.Open("/proc/thread-self/ns/mnt")
		if err = opened; err != nil {
			return
		}
		defer machine.Close()
		err = showRoot(c.id(), rootfs)
		if err == nil {
			err = do()
		}
		if back := unix.Setns(int(machine.Fd()), unix.CLONE_NEWNS); back != nil {
			err = errors.Join(err, fmt.Errorf("return to the machine's mounts: %w", back))
		}
	})
	return err
}

// showRoot gives the current thread mounts of its own, and a root file system at rootsIn.
func showRoot(id, rootfs string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("make a mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_SLAVE|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("keep mounts apart: %w", err)
	}
	source := ""
	if rootfs != "" { // by its descriptor, since it may be what the mount below hides
		fd, err := unix.Open(rootfs, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &os.PathError{Op: "open", Path: rootfs, Err: err}
		}
		defer unix.Close(fd)
		source = fmt.Sprintf("/proc/thread-self/fd/%d", fd)
	}
	if err := unix.Mount("tmpfs", rootsIn, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0711,size=1m"); err != nil {
		return fmt.Errorf("mount %s: %w", rootsIn, err)
	}
	at := filepath.Join(rootsIn, id)
	if err := os.Mkdir(at, 0o700); err != nil || source == "" {
		return err
	}
	if err := unix.Mount(source, at, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("bind the root file system: %w", err)
	}
	return nil
}

// mapped lets the pod's users own, in what is bound from the machine, what the same numbers own there. An image was mounted
// for them already; the kernel could not do it here.
func mapped(mounts []specs.Mount) []specs.Mount {
	out := slices.Clone(mounts)
	for i := range out {
		var at unix.Statfs_t
		if out[i].Type == "bind" && unix.Statfs(out[i].Source, &at) == nil && at.Type != unix.OVERLAYFS_SUPER_MAGIC {
			out[i].Options = append(slices.Clone(out[i].Options), "idmap")
		}
	}
	return out
}
