package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// resolveTries bounds how often a path is resolved anew because somebody renames its folders meanwhile.
const resolveTries = 64

// beneath resolves as the kernel does, and fails where a link, an absolute path or ".." would lead outside.
const beneath = unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS

// SubPath binds what sub names in the volume to the path at, which is our own. Folders that are missing are made, with the
// mode of the volume itself. The pod's processes may change the volume at any time, so what was found is held open and
// mounted by its descriptor; no name is looked up twice.
func SubPath(ctx context.Context, volume, sub, at string) error {
	return bindBelow(ctx, volume, sub, at, func(root *os.File, sub string) (*os.File, error) {
		found, err := resolve(root, sub, 0)
		if errors.Is(err, unix.ENOENT) {
			return makeBelow(root, sub)
		}
		return found, err
	})
}

// bindBelow mounts what find opens in the volume.
func bindBelow(ctx context.Context, volume, sub, at string, find func(root *os.File, sub string) (*os.File, error)) error {
	if err := checkSubPath(sub); err != nil {
		return err
	}
	found, err := openToBind(ctx, func() (*os.File, error) {
		root, err := openVolume(volume)
		if err != nil {
			return nil, err
		}
		defer root.Close()
		return find(root, filepath.Clean(sub))
	})
	if err != nil {
		return fmt.Errorf("subPath %q: %w", sub, err)
	}
	defer found.Close()
	if err := clearTarget(ctx, at); err != nil {
		return err
	}
	return found.bind(at, unix.MountAttr{})
}

func checkSubPath(sub string) error {
	if filepath.IsAbs(sub) || strings.Contains("/"+sub+"/", "/../") {
		return fmt.Errorf("subPath %q must be relative and must not contain '..'", sub)
	}
	return nil
}

func openVolume(dir string) (*os.File, error) {
	return os.OpenFile(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
}

// resolve opens a path in the folder, without any right to its content.
func resolve(dir *os.File, path string, flags uint64) (*os.File, error) {
	return openAt(dir, path, flags, beneath)
}

// openAt is resolve with other rules of openat2(2).
func openAt(dir *os.File, path string, flags, rules uint64) (*os.File, error) {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC | flags, Resolve: rules}
	for range resolveTries {
		fd, err := unix.Openat2(int(dir.Fd()), path, &how)
		switch {
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EXDEV):
			return nil, fmt.Errorf("it leads outside the volume: %w", err)
		case err != nil:
			return nil, err
		}
		return os.NewFile(uintptr(fd), filepath.Join(dir.Name(), path)), nil
	}
	return nil, errors.New("the folders of the volume are renamed without end")
}

// makeBelow makes the folders of the path that are missing, and opens the last.
func makeBelow(root *os.File, path string) (*os.File, error) {
	info, err := root.Stat()
	if err != nil {
		return nil, err
	}
	dir, err := resolve(root, ".", unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	parts := strings.Split(path, "/")
	for i, part := range parts {
		// From the root, because a link in the volume may lead back to somewhere else in it.
		next, err := resolve(root, strings.Join(parts[:i+1], "/"), unix.O_DIRECTORY)
		if errors.Is(err, unix.ENOENT) {
			next, err = makeIn(dir, part, info)
		}
		dir.Close()
		if err != nil {
			return nil, err
		}
		dir = next
	}
	return dir, nil
}

// makeIn makes one folder, with the mode of another, and opens it: itself, and nothing that was put in its place.
func makeIn(dir *os.File, name string, like os.FileInfo) (*os.File, error) {
	at := fmt.Sprintf("/proc/self/fd/%d", dir.Fd())
	if err := os.Mkdir(filepath.Join(at, name), 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	how := unix.OpenHow{Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC,
		Resolve: beneath | unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(int(dir.Fd()), name, &how)
	if err != nil {
		return nil, err
	}
	made := os.NewFile(uintptr(fd), filepath.Join(dir.Name(), name))
	if err := made.Chmod(like.Mode().Perm() | like.Mode()&(os.ModeSetgid|os.ModeSticky)); err != nil {
		return nil, errors.Join(err, made.Close())
	}
	return made, nil
}

// clearTarget takes away what an earlier attempt of the container had mounted.
func clearTarget(ctx context.Context, at string) error {
	for mounts.At(at) {
		if err := mounts.Detach(ctx, at); err != nil {
			return err
		}
	}
	if err := os.Remove(at); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
