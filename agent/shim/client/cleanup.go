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

// Cleanup removes what a dead shim left behind: processes, pinned namespaces, cgroups, the socket and the records. If the
// shim is still alive but hangs, Cleanup kills it. The directory and the shim's log remain for the caller to remove.
// Cleanup is idempotent, and succeeds for a directory that never had a shim. It stops at the first step that fails, and
// keeps the pod file so that the next call can finish.
func Cleanup(ctx context.Context, dir string) error {
	var pod protocol.Pod
	err := record.Read(filepath.Join(dir, protocol.PodFile), &pod)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the file is written before the first process starts, and removed last
	}
	if err != nil {
		return fmt.Errorf("clean up %s: %w; stop the pod's processes and unmount everything below the directory before you remove it",
			dir, err)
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

// removeGroups kills the shim first, so that it cannot start anything else, and then the pod. A shim that is stuck in the
// kernel does not keep the containers alive, because Kill sends its signals even after ctx is canceled.
func removeGroups(ctx context.Context, dir string, pod protocol.Pod) error {
	shim, shimErr := cgroup.Open(pod.GroupOfShim())
	containers, err := cgroup.Open(pod.CgroupParent)
	if err := errors.Join(shimErr, err); err != nil {
		return err
	}

	// All three steps run even if one fails.
	killErr := killShim(ctx, dir)
	shimGroupErr := shim.Kill(ctx)
	containersErr := containers.Kill(ctx)
	if err := errors.Join(killErr, shimGroupErr, containersErr); err != nil {
		return err
	}
	// If the PID cannot be read, it is 0 and nothing is reaped.
	if pid := shimPID(dir); pid > 0 {
		_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil) // reaps the zombie; fails if an earlier agent started the shim
	}
	// The groups are independent, so each is removed even if the other cannot be.
	return errors.Join(shim.Remove(ctx), containers.Remove(ctx))
}

// killShim kills the shim that holds the directory's lock, and waits for it to exit. Killing its cgroup is not enough,
// because a new shim may not have joined it yet.
func killShim(ctx context.Context, dir string) error {
	lock, err := os.Open(filepath.Join(dir, protocol.LockName))
	if err != nil {
		return nil // usually no shim has started yet; the caller still kills its cgroup
	}
	defer lock.Close()
	// Open the pidfd before testing the lock. If the lock is still held afterwards, the PID cannot have been reused.
	process, err := unix.PidfdOpen(shimPID(dir), 0)
	if err != nil {
		return nil // the shim has exited, or its PID is unreadable and so 0; the caller still kills its cgroup
	}
	defer unix.Close(process)
	// Any other error of Flock leaves the owner of the PID in doubt, so no signal is sent.
	shimHoldsLock := unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) == unix.EWOULDBLOCK
	if !shimHoldsLock {
		return nil
	}
	if err := unix.PidfdSendSignal(process, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("kill the shim of %s: %w", dir, err)
	}
	return waitExit(ctx, process)
}

// shimPID returns the process ID of the directory's last shim, which may have died. It is 0 if unknown.
func shimPID(dir string) int {
	text, _ := os.ReadFile(filepath.Join(dir, protocol.LockName))
	pid, _ := strconv.Atoi(string(text))
	return pid
}

// unpin unmounts every namespace in a directory. A file may have several mounts if a start was interrupted and repeated.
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
