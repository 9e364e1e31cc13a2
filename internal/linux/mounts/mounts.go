package mounts

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// At is like Check, but returns false if it cannot tell. Use it only where a wrong "no" is harmless.
func At(path string) bool {
	mounted, _ := Check(path)
	return mounted
}

// Check reports whether something is mounted at path. It does not follow a link there. A missing path is not an error.
func Check(path string) (bool, error) {
	err := openWithinMount(path)
	switch {
	case errors.Is(err, unix.EXDEV):
		return true, nil
	case err == nil, errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENOTDIR):
		return false, nil
	}
	return false, fmt.Errorf("check for a mount at %s: %w", path, err)
}

// openWithinMount opens and closes path. It fails with EXDEV if path is on another mount than its parent.
func openWithinMount(path string) error {
	parent, err := unix.Open(filepath.Dir(path), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV}
	fd, err := unix.Openat2(parent, filepath.Base(path), &how)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}

// Await returns the result of f, or the context's error as soon as ctx is done. In that case f keeps running, so it must be
// harmless for f to finish late.
func Await[T any](ctx context.Context, f func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := f()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		return *new(T), ctx.Err()
	}
}

// Do is Await for a function without a value.
func Do(ctx context.Context, f func() error) error {
	_, err := Await(ctx, func() (struct{}, error) { return struct{}{}, f() })
	return err
}

// detachTimeout is how long Detach lets a file system flush its writes and disconnect from its server.
const detachTimeout = 5 * time.Second

// Detach removes the mount at path with all mounts below it. A path without a mount is not an error.
func Detach(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, detachTimeout)
	defer cancel()
	err := Do(ctx, func() error { return unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) })
	notMounted := errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT)
	if err == nil || notMounted {
		return nil
	}
	// After a timeout or cancellation, see whether the mount is gone anyway. If that check fails, the first error is
	// returned.
	if ctx.Err() != nil {
		mounted, checkErr := Check(path)
		if checkErr == nil && !mounted {
			return nil // the call still hangs, but the mount is gone
		}
	}
	return fmt.Errorf("unmount %s: %w", path, err)
}
