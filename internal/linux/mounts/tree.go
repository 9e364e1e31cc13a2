package mounts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/dirtree"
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
	isDir, err := detachEntry(ctx, parent, filepath.Base(path), func() string { return path })
	if err != nil || !isDir {
		return err
	}
	// The walk does not stop for ctx, because only Detach can hang, and a tree without mounts needs no time limit.
	return dirtree.Walk(context.WithoutCancel(ctx), path, dirtree.Visitor{Enter: func(e dirtree.Entry) (bool, error) {
		return detachEntry(ctx, int(e.Dir.Fd()), e.Name, func() string { return filepath.Join(path, e.Path()) })
	}})
}

// maxStacked limits the number of mounts removed from one path, so that a mount that the kernel keeps cannot cause an
// endless loop.
const maxStacked = 1000

// detachEntry removes the mounts on one name in the directory parent, and reports whether a directory is left there. It asks
// for the entry's path only if it needs it, because a container can create paths of any length.
func detachEntry(ctx context.Context, parent int, name string, path func() string) (isDir bool, err error) {
	how := unix.OpenHow{Flags: unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV}
	for range maxStacked {
		fd, err := unix.Openat2(parent, name, &how)
		// EXDEV means that something is mounted here, so detach it and look again for a mount underneath. A file, a link or a
		// missing entry has nothing below it.
		switch err {
		case nil:
			return true, unix.Close(fd)
		case unix.EXDEV:
			if err := Detach(ctx, path()); err != nil {
				return false, err
			}
		case unix.ENOTDIR, unix.ELOOP, unix.ENOENT:
			return false, nil
		default:
			return false, &os.PathError{Op: "open", Path: path(), Err: err}
		}
	}
	return false, fmt.Errorf("unmount %s: still mounted: %w", path(), unix.EBUSY)
}
