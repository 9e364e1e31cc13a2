package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// fillMarker is in a volume while it is being filled, so that the next container finishes an interrupted copy.
const fillMarker = ".holt-filling"

// Fill gives an empty volume the files, the owner and the mode of the image's directory at path, as Docker does. It leaves the
// volume alone if the image has nothing to offer there. firstUser is as in CopyDeclared.
//
// Other pods may be changing the volume, so every write goes through an os.Root or an open file. Calls of Fill and Seed for the same
// volume must not overlap.
func Fill(ctx context.Context, rootfs, path, dir string, firstUser uint32) error {
	volume, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer volume.Close()
	if needed, err := needsFill(volume); err != nil || !needed {
		return err
	}
	source, err := openImageDir(rootfs, path)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, ErrNotADirectory) {
		return nil
	}
	if err != nil {
		return err
	}
	defer source.Close()

	f := filler{copier: copier{firstUser: firstUser, linked: map[[2]uint64]string{}}, volume: volume,
		image: os.DirFS(fmt.Sprintf("/proc/self/fd/%d/", source.Fd()))}
	if isBare, err := f.imageIsBare(); err != nil || isBare {
		return err
	}
	return f.fill(ctx)
}

// needsFill reports whether the volume is empty, or was only partly filled.
func needsFill(volume *os.Root) (bool, error) {
	if _, err := volume.Lstat(fillMarker); err == nil {
		return true, nil
	}
	dir, err := volume.Open(".")
	if err != nil {
		return false, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(2)
	if err != nil && err != io.EOF {
		return false, err
	}
	return len(names) == 0 || slices.Equal(names, []string{"lost+found"}), nil
}

type filler struct {
	copier
	image  fs.FS
	volume *os.Root
}

// imageIsBare reports whether the image has only an empty directory of root's. A new volume is writable for all users, and
// copying such a directory would only take that away.
func (f filler) imageIsBare() (bool, error) {
	entries, err := fs.ReadDir(f.image, ".")
	if err != nil {
		return false, err
	}
	info, err := fs.Stat(f.image, ".")
	if err != nil {
		return false, err
	}
	return len(entries) == 0 && f.imageID(info.Sys().(*syscall.Stat_t).Uid) == 0, nil
}

func (f filler) fill(ctx context.Context) error {
	return f.withMarker(func() error {
		return fs.WalkDir(f.image, ".", func(name string, entry fs.DirEntry, err error) error {
			if err := errors.Join(err, ctx.Err()); err != nil || name == fillMarker {
				return err
			}
			info, err := entry.Info()
			if err != nil {
				return err
			}
			return f.copyEntry(name, info)
		})
	})
}

// withMarker keeps fillMarker in the volume until write has succeeded and its files are on the disk.
func (f filler) withMarker(write func() error) error {
	root, err := f.volume.Open(".")
	if err != nil {
		return err
	}
	defer root.Close()
	if err := f.volume.Mkdir(fillMarker, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := root.Sync(); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	// If the marker went first, a power cut could leave empty files that nothing repairs.
	if err := unix.Syncfs(int(root.Fd())); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	if err := f.volume.Remove(fillMarker); err != nil {
		return err
	}
	// If the marker came back after a power cut, the copied files would replace those of the program.
	return root.Sync()
}

// copyEntry copies a directory without its content, a file or a symbolic link. Devices and pipes are left out.
func (f filler) copyEntry(name string, info fs.FileInfo) error {
	stat := info.Sys().(*syscall.Stat_t)
	switch info.Mode().Type() {
	case fs.ModeDir:
		if err := f.volume.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		dir, err := f.volume.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		return errors.Join(f.setOwnerAndMode(dir, stat), dir.Close())
	case fs.ModeSymlink:
		target, err := fs.ReadLink(f.image, name)
		if err != nil {
			return err
		}
		if err := f.replace(name, func() error { return f.volume.Symlink(target, name) }); err != nil {
			return err
		}
		return f.volume.Lchown(name, f.imageID(stat.Uid), f.imageID(stat.Gid))
	case 0:
		inode := [2]uint64{stat.Dev, stat.Ino}
		if first, isLinked := f.linked[inode]; isLinked {
			return f.replace(name, func() error { return f.volume.Link(first, name) })
		}
		if stat.Nlink > 1 {
			f.linked[inode] = name
		}
		return f.copyContent(name, stat)
	}
	return nil
}

func (f filler) copyContent(name string, stat *syscall.Stat_t) error {
	in, err := f.image.Open(name)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := f.create(name)
	if err != nil {
		return err
	}
	if _, err := io.Copy(out, in); err != nil {
		return errors.Join(err, out.Close())
	}
	times := []unix.Timeval{unix.NsecToTimeval(stat.Atim.Nano()), unix.NsecToTimeval(stat.Mtim.Nano())}
	return errors.Join(f.setOwnerAndMode(out, stat), unix.Futimes(int(out.Fd()), times), out.Close())
}

// create opens a new file for writing.
func (f filler) create(name string) (out *os.File, err error) {
	err = f.replace(name, func() (err error) {
		out, err = f.volume.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return err
	})
	return out, err
}

// replace calls create again after removing what an interrupted copy has left under the name.
func (f filler) replace(name string, create func() error) error {
	if err := create(); !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := f.volume.Remove(name); err != nil {
		return err
	}
	return create()
}

// setOwnerAndMode sets the owner first, because chown clears setuid bits.
func (f filler) setOwnerAndMode(file *os.File, stat *syscall.Stat_t) error {
	if err := file.Chown(f.imageID(stat.Uid), f.imageID(stat.Gid)); err != nil {
		return err
	}
	return os.NewSyscallError("fchmod", unix.Fchmod(int(file.Fd()), stat.Mode&0o7777))
}
