package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ErrNotAFolder means that an image declares a volume at a file, or at its root.
var ErrNotAFolder = errors.New("not a folder below the image's root")

// CopyDeclared makes dir for a volume that an image declares at path, as a copy of the image's folder there. If the image
// has no such folder, dir is empty. An existing dir stays as it is.
//
// No process may run in rootfs. firstUser is the offset of its owners in a pod with a user namespace, and 0 otherwise. The
// copy has the image's own owners, because volumes are mapped when they are mounted.
func CopyDeclared(ctx context.Context, rootfs, path, dir string, firstUser uint32) error {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	partial := dir + ".partial"
	if err := errors.Join(os.RemoveAll(partial), os.MkdirAll(filepath.Dir(dir), 0o700)); err != nil {
		return err
	}
	source, err := openImageFolder(rootfs, path)
	switch {
	case errors.Is(err, unix.ENOENT):
		err = errors.Join(os.Mkdir(partial, 0o755), os.Chmod(partial, 0o755))
	case err == nil:
		defer source.Close()
		c := copier{firstUser: firstUser, linked: map[[2]uint64]string{}}
		err = c.copy(ctx, fmt.Sprintf("/proc/self/fd/%d/.", source.Fd()), partial)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(partial))
	}
	return os.Rename(partial, dir)
}

// openImageFolder resolves a path as the container would: no link leads out of the image.
func openImageFolder(rootfs, path string) (*os.File, error) {
	root, err := openVolume(rootfs)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	found, err := openAt(root, path, unix.O_DIRECTORY, unix.RESOLVE_IN_ROOT|unix.RESOLVE_NO_MAGICLINKS)
	if errors.Is(err, unix.ENOTDIR) {
		return nil, ErrNotAFolder
	}
	if err != nil {
		return nil, err
	}
	top, topErr := root.Stat()
	info, err := found.Stat()
	err = errors.Join(topErr, err)
	if err != nil || os.SameFile(top, info) {
		found.Close()
		return nil, cmp.Or(err, ErrNotAFolder)
	}
	return found, nil
}
