package mounts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// DetachAll removes every mount at or below path, so the caller can delete the files that are left. A missing path is not an error.
//
// It walks the directories instead of reading the mount table, which has some lines for each pod of the node. The walk
// follows no link and enters no mount.
func DetachAll(ctx context.Context, path string) error {
	parent, err := unix.Open(filepath.Dir(path), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return &os.PathError{Op: "open", Path: filepath.Dir(path), Err: err}
	}
	defer unix.Close(parent)
	return detachEntry(ctx, parent, path)
}

// maxStacked limits the number of mounts removed from one path, so that a mount that the kernel keeps cannot cause an
// endless loop.
const maxStacked = 1000

// detachEntry is DetachAll with the descriptor of path's directory, because a container can make paths that are too long to
// open.
func detachEntry(ctx context.Context, parent int, path string) error {
	how := unix.OpenHow{Flags: unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV}
	for range maxStacked {
		fd, err := unix.Openat2(parent, filepath.Base(path), &how)
		// EXDEV means that something is mounted here, so detach it and look again for a mount underneath. A file, a link or a
		// missing entry has nothing below it.
		switch err {
		case nil:
			return detachEntries(ctx, fd, path)
		case unix.EXDEV:
			if err := Detach(ctx, path); err != nil {
				return err
			}
		case unix.ENOTDIR, unix.ELOOP, unix.ENOENT:
			return nil
		default:
			return &os.PathError{Op: "open", Path: path, Err: err}
		}
	}
	return fmt.Errorf("unmount %s: still mounted: %w", path, unix.EBUSY)
}

// detachEntries calls detachEntry for each entry of the open directory fd, and then closes fd.
func detachEntries(ctx context.Context, fd int, path string) error {
	dir := os.NewFile(uintptr(fd), path)
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := detachEntry(ctx, fd, path+"/"+name); err != nil {
			return err
		}
	}
	return nil
}
