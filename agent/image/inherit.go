package image

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// recordParents records dir and its ancestors as implicit directories. A later entry may still describe them explicitly.
func (w *layerWriter) recordParents(dir string) {
	for len(dir) > len(w.root) {
		if _, known := w.explicit[dir]; known {
			return
		}
		w.explicit[dir] = false
		dir = filepath.Dir(dir)
	}
}

// implicitDirs returns the directories that the layer mentions only as parents of other entries, relative to its root.
func (w *layerWriter) implicitDirs() []string {
	var out []string
	for dir, explicit := range w.explicit {
		if !explicit {
			out = append(out, strings.TrimPrefix(dir, w.root+"/"))
		}
	}
	return out
}

// inherit copies the mode, owner, times and attributes of a layer's implicit directories from the layers below, because an
// overlay shows only the metadata of the topmost directory. Layers are unpacked in parallel, so the caller must first wait
// for the lower layers.
func (l *layers) inherit(root string, implicit, chain []string) error {
	if len(implicit) == 0 || len(chain) == 0 {
		return nil
	}
	roots := make([]*os.File, 0, len(chain)+1) // this layer's root, then the lower layers from the top down
	defer func() {
		for _, f := range roots {
			_ = f.Close() // nothing was written
		}
	}()
	for _, path := range append([]string{root}, l.below(chain)...) {
		f, err := os.OpenFile(path, unix.O_PATH|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		roots = append(roots, f)
	}
	for _, dir := range implicit {
		if err := inheritOne(roots[0], dir, roots[1:]); err != nil {
			return fmt.Errorf("inherit directory %q from the lower layers: %w", dir, err)
		}
	}
	return nil
}

func (l *layers) below(chain []string) []string {
	var out []string
	for _, id := range slices.Backward(chain) {
		out = append(out, l.dir.layerFS(id))
	}
	return out
}

// inheritOne copies the metadata of dir from the nearest lower layer that has it. The search stops at a layer that has
// something other than a directory at that path.
func inheritOne(root *os.File, dir string, below []*os.File) error {
	// A later entry may have replaced the directory with a symlink, which must not be followed.
	to, err := openDir(root, dir, unix.RESOLVE_BENEATH|unix.RESOLVE_NO_SYMLINKS)
	if err != nil {
		return err
	}
	if to == nil {
		return nil // the directory is gone, so there is nothing to inherit
	}
	defer to.Close()
	for _, layer := range below {
		from, err := openDir(layer, dir, unix.RESOLVE_IN_ROOT|unix.RESOLVE_NO_MAGICLINKS)
		if errors.Is(err, unix.ENOENT) {
			continue
		}
		if err != nil {
			return err
		}
		if from == nil {
			return nil // this layer has something other than a directory here
		}
		return errors.Join(copyDirMetadata(from, to), from.Close())
	}
	return nil
}

// openDir returns a nil file and no error if the path is not a directory. With RESOLVE_BENEATH, which is used for the layer
// being unpacked, the same goes for a path that does not exist.
func openDir(root *os.File, dir string, resolve uint64) (*os.File, error) {
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: resolve}
	fd, err := unix.Openat2(int(root.Fd()), dir, how)
	beneath := resolve&unix.RESOLVE_BENEATH != 0
	switch {
	case errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP), beneath && errors.Is(err, unix.ENOENT):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("open: %w", err)
	}
	return os.NewFile(uintptr(fd), dir), nil
}

// copyDirMetadata works on the open descriptors, so it never resolves a path from the image.
func copyDirMetadata(from, to *os.File) error {
	var st unix.Stat_t
	if err := unix.Fstat(int(from.Fd()), &st); err != nil {
		return fmt.Errorf("stat: %w", err)
	}
	source := fmt.Sprintf("/proc/self/fd/%d", from.Fd())
	target := fmt.Sprintf("/proc/self/fd/%d", to.Fd())
	if err := os.Chown(target, int(st.Uid), int(st.Gid)); err != nil {
		return err
	}
	if err := copyAttributes(source, target); err != nil {
		return err
	}
	if err := unix.Chmod(target, st.Mode&0o7777); err != nil {
		return fmt.Errorf("chmod: %w", err)
	}
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, target, []unix.Timespec{st.Atim, st.Mtim}, 0); err != nil {
		return fmt.Errorf("set the times: %w", err)
	}
	return nil
}

// copyAttributes copies the user.* extended attributes. Overlayfs's own attributes apply only to the layer that has them. A
// source whose file system has no extended attributes is not an error.
func copyAttributes(from, to string) error {
	list := make([]byte, 64<<10)
	n, err := unix.Listxattr(from, list)
	if errors.Is(err, unix.ENOTSUP) || (err == nil && n == 0) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list the attributes: %w", err)
	}
	value := make([]byte, 64<<10) // the largest value that Linux allows
	for name := range strings.SplitSeq(strings.Trim(string(list[:n]), "\x00"), "\x00") {
		if !strings.HasPrefix(name, "user.") {
			continue
		}
		n, err := unix.Getxattr(from, name, value)
		if err != nil {
			return fmt.Errorf("read the attribute %q: %w", name, err)
		}
		if err := unix.Setxattr(to, name, value[:n], 0); err != nil {
			return fmt.Errorf("set the attribute %q: %w", name, err)
		}
	}
	return nil
}
