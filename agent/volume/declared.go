package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ErrNotADirectory means that an image declares a volume at a file, or at its root.
var ErrNotADirectory = errors.New("not a directory below the image's root")

// CopyDeclared creates dir for a volume that an image declares at path, as a copy of that directory in the image. If the
// image has no such directory, dir is empty. If dir already exists, it is left alone. If isDurable is set, a power cut
// leaves either a complete dir or none.
//
// No process may run in rootfs. firstUser is the offset of its owners in a pod with a user namespace, and 0 otherwise. The
// copy has the image's own owners, because volumes are mapped when they are mounted.
func CopyDeclared(ctx context.Context, rootfs, path, dir string, firstUser uint32, isDurable bool) error {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	partial := dir + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	source, err := openImageDir(rootfs, path)
	switch {
	case errors.Is(err, unix.ENOENT):
		err = os.Mkdir(partial, 0o755)
		if err == nil {
			err = os.Chmod(partial, 0o755)
		}
	case err == nil:
		defer source.Close()
		c := copier{firstUser: firstUser, linked: map[[2]uint64]string{}}
		err = c.copy(ctx, fmt.Sprintf("/proc/self/fd/%d/.", source.Fd()), partial)
	}
	if err == nil && isDurable {
		err = syncTree(partial)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(partial))
	}
	if err := os.Rename(partial, dir); err != nil || !isDurable {
		return err
	}
	return syncPath(filepath.Dir(dir))
}

// syncTree syncs the files one by one, because a declared volume is usually small or empty, and syncfs would wait for all that
// other pods have written.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() && !entry.Type().IsRegular() {
			return err
		}
		return syncPath(path)
	})
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// openImageDir resolves a path as the container would: no link leads out of the image.
func openImageDir(rootfs, path string) (*os.File, error) {
	root, err := openVolume(rootfs)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	found, err := openAt(root, path, unix.O_DIRECTORY, unix.RESOLVE_IN_ROOT|unix.RESOLVE_NO_MAGICLINKS)
	if errors.Is(err, unix.ENOTDIR) {
		return nil, ErrNotADirectory
	}
	if err != nil {
		return nil, err
	}
	rootInfo, rootErr := root.Stat()
	info, infoErr := found.Stat()
	if err := errors.Join(rootErr, infoErr); err != nil {
		found.Close()
		return nil, err
	}
	if os.SameFile(rootInfo, info) {
		found.Close()
		return nil, ErrNotADirectory
	}
	return found, nil
}
