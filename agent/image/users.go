package image

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// MountOption changes how Mount mounts.
type MountOption func(*mountOptions)

type mountOptions struct {
	userns string // the path of a user namespace, or empty
	root   int
	// isDurable means that fsync works in the root file system.
	isDurable bool
}

// Durable makes fsync work, for a directory that is mounted again after a power cut. In return, the end of the mount syncs the
// whole file system that the directory is on.
func Durable() MountOption {
	return func(o *mountOptions) { o.isDurable = true }
}

// ForUsers maps the owners of an image's files into the user namespace at the path userns, so that files of UID 0 belong to
// the namespace's root. root is that user's ID on the host. It requires Linux 5.19 and a file system that supports
// ID-mapped mounts (ext4, xfs or btrfs).
func ForUsers(userns string, root int) MountOption {
	return func(o *mountOptions) {
		o.userns = userns
		o.root = root
	}
}

// mapLayers creates an ID-mapped mount of each layer in dir/mapped, named like its symlink in dir/lower. undo unmounts
// them, which does not affect an overlay that already uses them. If mapLayers fails, it unmounts them itself.
func mapLayers(dir string, lowers int, userns string) (undo func() error, err error) {
	users, err := os.Open(userns)
	if err != nil {
		return nil, err
	}
	defer users.Close()
	undo = func() error {
		var errs []error
		for i := range lowers {
			err := unix.Unmount(filepath.Join(dir, mappedDirName, strconv.Itoa(i)), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
			// EINVAL and ENOENT mean that the layer was not mounted. After any other error, the rest are still unmounted.
			if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}
	for i := range lowers {
		name := strconv.Itoa(i)
		if err := mapLayer(filepath.Join(dir, lowerDirName, name), filepath.Join(dir, mappedDirName, name), int(users.Fd())); err != nil {
			return nil, errors.Join(err, undo())
		}
	}
	return undo, nil
}

func mapLayer(from, to string, users int) error {
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	layer, err := unix.OpenTree(unix.AT_FDCWD, from, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("open layer %s: %w", from, err)
	}
	defer unix.Close(layer)
	attr := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(users)}
	if err := unix.MountSetattr(layer, "", unix.AT_EMPTY_PATH, attr); err != nil {
		return fmt.Errorf("the file system of %s does not support ID-mapped mounts (they need ext4, xfs or btrfs, and Linux 5.19): %w",
			from, err)
	}
	if err := unix.MoveMount(layer, "", unix.AT_FDCWD, to, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return fmt.Errorf("mount layer %s: %w", from, err)
	}
	return nil
}
