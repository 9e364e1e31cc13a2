package volume

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// opened is a file or directory to bind-mount. It is held open, so nobody can swap it for something else.
type opened struct {
	*os.File
	dir bool
}

// openToBind calls open, and finds out whether the result is a directory. The file system may hang, so it gives up when ctx
// is canceled. A file that is opened after that is closed by the garbage collector.
func openToBind(ctx context.Context, open func() (*os.File, error)) (opened, error) {
	return mounts.Await(ctx, func() (opened, error) {
		f, err := open()
		if err != nil {
			return opened{}, err
		}
		info, err := f.Stat()
		if err != nil {
			f.Close()
			return opened{}, err
		}
		return opened{f, info.IsDir()}, nil
	})
}

// bind bind-mounts source at one of the agent's paths, unless something is already mounted there. Later mounts under source
// propagate to that path, but not the other way around, so removing a pod's volumes never unmounts anything on the node.
func bind(ctx context.Context, source, at string, options ...string) error {
	if mounted, err := mounts.Check(at); err != nil || mounted {
		return err
	}
	f, err := openToBind(ctx, func() (*os.File, error) { return os.OpenFile(source, unix.O_PATH|unix.O_CLOEXEC, 0) })
	if err != nil {
		return err
	}
	defer f.Close()
	return f.bind(at, bindAttributes(options))
}

// bind attaches the opened file at a path. If it fails, nothing is mounted, but the empty mount point stays.
func (f opened) bind(at string, attributes unix.MountAttr) error {
	if err := makeTarget(at, f.dir); err != nil {
		return err
	}
	tree, err := unix.OpenTree(int(f.Fd()), "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH|unix.AT_RECURSIVE)
	if err != nil {
		return fmt.Errorf("bind %s: %w", f.Name(), err)
	}
	defer unix.Close(tree)
	// Set the propagation before attaching the tree, so that a killed agent never leaves a mount that is a peer of its
	// source.
	for _, attributes.Propagation = range []uint64{unix.MS_SLAVE, unix.MS_SHARED} {
		if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &attributes); err != nil {
			return fmt.Errorf("set the mount attributes of %s: %w", f.Name(), err)
		}
	}
	if err := unix.MoveMount(tree, "", unix.AT_FDCWD, at, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return fmt.Errorf("bind %s at %s: %w", f.Name(), at, err)
	}
	return nil
}

// bindAttributes translates the mount options that a bind mount can have. Others belong to the file system, as in mount(8).
func bindAttributes(options []string) (a unix.MountAttr) {
	flags := map[string]uint64{"ro": unix.MOUNT_ATTR_RDONLY, "nosuid": unix.MOUNT_ATTR_NOSUID, "nodev": unix.MOUNT_ATTR_NODEV,
		"noexec": unix.MOUNT_ATTR_NOEXEC, "nodiratime": unix.MOUNT_ATTR_NODIRATIME}
	times := map[string]uint64{"noatime": unix.MOUNT_ATTR_NOATIME, "relatime": unix.MOUNT_ATTR_RELATIME, "strictatime": unix.MOUNT_ATTR_STRICTATIME}
	for option := range strings.SplitSeq(strings.Join(options, ","), ",") {
		a.Attr_set |= flags[option]
		if mode, ok := times[option]; ok {
			a.Attr_set = a.Attr_set&^unix.MOUNT_ATTR__ATIME | mode
			a.Attr_clr = unix.MOUNT_ATTR__ATIME
		}
	}
	return a
}

// makeTarget creates an empty file or directory to mount on. at must be in one of the agent's own directories.
func makeTarget(at string, dir bool) error {
	if dir {
		return os.MkdirAll(at, 0o755)
	}
	if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(at, os.O_RDONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return f.Close()
}
