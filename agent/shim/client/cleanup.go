package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
)

// Cleanup removes what the shim of a pod has left when it died, or ends it by
// force if it hangs: processes, pinned namespaces, cgroups, socket, records.
// The folder and the shim's log stay, for the caller to remove. It may be
// repeated, and a folder in which no shim ever was is fine.
func Cleanup(ctx context.Context, dir string) error {
	var pod protocol.Pod
	err := record.Read(filepath.Join(dir, protocol.PodFile), &pod)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // written before the first process starts, removed after all is gone
	}
	if err != nil {
		return fmt.Errorf("clean up %s: %w; end the pod's processes, unmount everything below the folder, and only then remove it", dir, err)
	}
	if err := removeGroups(ctx, dir, pod); err != nil {
		return err
	}
	if err := unpin(filepath.Join(dir, protocol.NamespaceIn)); err != nil {
		return err
	}
	for _, name := range []string{protocol.SocketName, protocol.LockName, protocol.NamespaceIn,
		protocol.RuntimeIn, protocol.StdinIn, protocol.RecordsIn} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return record.Remove(filepath.Join(dir, protocol.PodFile))
}

// removeGroups kills the shim first, so that it starts nothing any more, and then the pod. A shim that hangs in the kernel
// does not keep the containers alive, because Kill sends its signals also after ctx has ended.
func removeGroups(ctx context.Context, dir string, pod protocol.Pod) error {
	shim, shimErr := cgroup.Open(pod.GroupOfShim())
	containers, err := cgroup.Open(pod.CgroupParent)
	if err := errors.Join(shimErr, err); err != nil {
		return err
	}
	if err := errors.Join(killShim(ctx, dir), shim.Kill(ctx), containers.Kill(ctx)); err != nil {
		return err
	}
	if pid := shimPID(dir); pid > 0 {
		_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil) // collects the zombie; fails for the child of an earlier agent
	}
	return errors.Join(shim.Remove(ctx), containers.Remove(ctx))
}

// killShim kills the shim that holds the folder's lock, and waits for its end. A new shim may not be in its cgroup yet.
func killShim(ctx context.Context, dir string) error {
	lock, err := os.Open(filepath.Join(dir, protocol.LockName))
	if err != nil {
		return nil // no shim has come so far
	}
	defer lock.Close()
	// The descriptor is taken first. If the lock is still held afterwards, the process ID was still the shim's.
	process, err := unix.PidfdOpen(shimPID(dir), 0)
	if err != nil {
		return nil
	}
	defer unix.Close(process)
	if unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) != unix.EWOULDBLOCK {
		return nil
	}
	if err := unix.PidfdSendSignal(process, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("kill the shim of %s: %w", dir, err)
	}
	return waitExit(ctx, process)
}

// shimPID returns the process ID of the folder's last shim, which may have died. It is 0 if unknown.
func shimPID(dir string) int {
	text, _ := os.ReadFile(filepath.Join(dir, protocol.LockName))
	pid, _ := strconv.Atoi(string(text))
	return pid
}

// unpin unmounts every namespace in a folder. A name may carry several mounts,
// from a start that was broken off and repeated.
func unpin(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		for {
			err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
			if errors.Is(err, unix.EINVAL) { // not a mount
				break
			}
			if err != nil {
				return fmt.Errorf("unpin namespace: %w", &os.PathError{Op: "unmount", Path: path, Err: err})
			}
		}
	}
	return nil
}
