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

// maxResolveAttempts limits how often a lookup is retried when a concurrent rename interrupts it.
const maxResolveAttempts = 64

// beneath makes openat2 fail if a link, an absolute path or ".." would lead outside the directory.
const beneath = unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS

// SubPath bind-mounts the path sub of a volume onto at, which belongs to the agent. Missing directories are created with
// the mode of the volume's root. The pod's processes can change the volume at any time, so the result of the lookup is held
// open and mounted by its file descriptor. No name is looked up twice.
func SubPath(ctx context.Context, volume, sub, at string) error {
	return bindBelow(ctx, volume, sub, at, func(root *os.File, sub string) (*os.File, error) {
		found, err := resolve(root, sub, 0)
		if errors.Is(err, unix.ENOENT) {
			return mkdirAllBelow(root, sub)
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

// resolve opens a path beneath dir with O_PATH, which gives no access to its content.
func resolve(dir *os.File, path string, flags uint64) (*os.File, error) {
	return openAt(dir, path, flags, beneath)
}

// openAt is like resolve, but takes the resolve flags of openat2(2).
func openAt(dir *os.File, path string, flags, rules uint64) (*os.File, error) {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC | flags, Resolve: rules}
	for range maxResolveAttempts {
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
	return nil, errors.New("the path cannot be resolved because directories in the volume keep being renamed")
}

// mkdirAllBelow creates the missing directories of a path, and opens the last one. If it fails, the directories that it has
// created stay.
func mkdirAllBelow(root *os.File, path string) (*os.File, error) {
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
		// Resolve from the root each time, because a link may lead back up to another part of the volume.
		next, err := resolve(root, strings.Join(parts[:i+1], "/"), unix.O_DIRECTORY)
		if errors.Is(err, unix.ENOENT) {
			next, err = mkdirIn(dir, part, info)
		}
		dir.Close()
		if err != nil {
			return nil, err
		}
		dir = next
	}
	return dir, nil
}

// mkdirIn creates a directory with the same mode as like, and opens it. It fails if a link has been put in its place.
func mkdirIn(dir *os.File, name string, like os.FileInfo) (*os.File, error) {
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

// clearTarget removes whatever was mounted for an earlier run of the container. If the check for a mount fails, no data is
// lost, because Remove fails on a mount point.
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
