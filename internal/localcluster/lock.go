package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// lockTimeout bounds the wait for a lock. Only Up may hold one for longer than that.
const lockTimeout = 30 * time.Second

// machineLockName is the name of an abstract Unix socket. Such a name is scoped to the network namespace, just like the
// links, addresses and routes that the lock protects. The socket leaves no file behind, and closes when its process exits.
const machineLockName = "@holt-sandbox-allocation"

// lockMachine serializes changes to cluster names, subnets and IP forwarding, even among clusters with different root
// directories.
func lockMachine(ctx context.Context) (unlock func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	err = poll(ctx, func() (bool, error) {
		l, err := net.Listen("unix", machineLockName)
		if errors.Is(err, unix.EADDRINUSE) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		// Listening on the name is the lock, and Close releases it even if it reports an error.
		unlock = func() { _ = l.Close() }
		return true, nil
	})
	if err != nil {
		return nil, fmt.Errorf("waiting for other local clusters to be created or removed: %w", err)
	}
	return unlock, nil
}

// lockDir locks the directory itself with unix.LOCK_EX or unix.LOCK_SH. The error wraps os.ErrNotExist if the directory
// does not exist or is removed during the wait.
// It wraps ErrBusy if the wait times out.
func lockDir(ctx context.Context, dir string, how int) (unlock func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	err = poll(ctx, func() (bool, error) {
		f, err := os.Open(dir)
		if err != nil {
			return false, err
		}
		if err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB); err != nil {
			// Nothing is written through f, so its Close cannot lose data.
			_ = f.Close()
			if errors.Is(err, unix.EWOULDBLOCK) {
				return false, nil
			}
			return false, fmt.Errorf("locking %s: %w", dir, err)
		}
		// If the directory was removed or replaced, or cannot be checked, the next round opens it again or reports why not.
		if !sameFile(f, dir) {
			_ = f.Close()
			return false, nil
		}
		// Closing releases the lock even if Close reports an error.
		unlock = func() { _ = f.Close() }
		return true, nil
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("%s: %w; try again when it has finished", dir, ErrBusy)
	}
	return unlock, err
}

// sameFile reports whether the open directory is still the one at dir. A lock on a removed directory protects nothing.
func sameFile(f *os.File, dir string) bool {
	a, err := f.Stat()
	if err != nil {
		return false
	}
	b, err := os.Stat(dir)
	return err == nil && os.SameFile(a, b)
}

// pollInterval is short because most waits, such as for a process to exit, take only milliseconds.
const pollInterval = 20 * time.Millisecond

// poll calls done until it returns true or an error, or until ctx is done.
func poll(ctx context.Context, done func() (bool, error)) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}
