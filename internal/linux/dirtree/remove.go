//go:build linux

package dirtree

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// RemoveAll is os.RemoveAll for a tree of any depth. It removes as much as it can, and returns the first error. A missing
// path is not an error.
func RemoveAll(path string) error {
	info, err := os.Lstat(path)
	if err == nil && info.IsDir() {
		err = Walk(context.Background(), path, Visitor{Enter: removeFile, Leave: removeDir, KeepGoing: true})
		if err != nil {
			err = fmt.Errorf("empty %s: %w", path, err)
		}
	}
	if err == nil {
		err = os.Remove(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// removeFile removes an entry unless it is a directory.
func removeFile(e Entry) (isDir bool, err error) {
	err = unix.Unlinkat(int(e.Dir.Fd()), e.Name, 0)
	if err == nil || errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	// The error for a directory is not always EISDIR, because the kernel checks the permissions first.
	var st unix.Stat_t
	statErr := unix.Fstatat(int(e.Dir.Fd()), e.Name, &st, unix.AT_SYMLINK_NOFOLLOW)
	if statErr == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR {
		return true, nil
	}
	return false, e.Wrap(err)
}

// removeDir removes an empty directory, except for the root.
func removeDir(e Entry) error {
	if e.Name == "." {
		return nil
	}
	err := unix.Unlinkat(int(e.Dir.Fd()), e.Name, unix.AT_REMOVEDIR)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return e.Wrap(err)
}
