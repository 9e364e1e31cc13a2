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
}

// ForUsers gives an image's files to the users of a namespace at a path: what belongs to 0 in the image is its root's. That
// is the number root on the machine. It takes file systems whose mounts can be mapped (ext4, xfs, btrfs; Linux 5.19).
func ForUsers(userns string, root int) MountOption {
	return func(o *mountOptions) {
		o.userns = userns
		o.root = root
	}
}

// mapLayers mounts the layers for the namespace's users in dir/mapped, under the names of their links in dir/lower. undo
// unmounts them, which an overlay over them does not notice.
func mapLayers(dir string, lowers int, userns string) (undo func() error, err error) {
	users, err := os.Open(userns)
	if err != nil {
		return nil, err
	}
	defer users.Close()
	undo = func() error {
		var errs []error
		for i := range lowers {
			err := unix.Unmount(filepath.Join(dir, mappedIn, strconv.Itoa(i)), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
			if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}
	for i := range lowers {
		name := strconv.Itoa(i)
		if err := mapLayer(filepath.Join(dir, lowerIn, name), filepath.Join(dir, mappedIn, name), int(users.Fd())); err != nil {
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
		return fmt.Errorf("the file system of %s cannot give its files to other users (it takes ext4, xfs or btrfs, and Linux 5.19): %w", from, err)
	}
	if err := unix.MoveMount(layer, "", unix.AT_FDCWD, to, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return fmt.Errorf("mount layer %s: %w", from, err)
	}
	return nil
}
