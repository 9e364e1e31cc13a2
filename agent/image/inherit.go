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

// pass notes the folders that lead to an entry. The layer may still say what they are like.
func (w *layerWriter) pass(dir string) {
	for ; len(dir) > len(w.root); dir = filepath.Dir(dir) {
		if _, known := w.own[dir]; known {
			return
		}
		w.own[dir] = false
	}
}

// passed gives the folders, relative to the root, that the layer has only as the parents of others.
func (w *layerWriter) passed() []string {
	var out []string
	for dir, own := range w.own {
		if !own {
			out = append(out, strings.TrimPrefix(dir, w.root+"/"))
		}
	}
	return out
}

// inherit gives folders that a layer only passes the mode, owner, times and attributes that they have below: an overlay
// shows the uppermost folder's. Layers are unpacked side by side, so this has to wait until those below are there.
func (l *layers) inherit(root string, passed, chain []string) error {
	if len(passed) == 0 || len(chain) == 0 {
		return nil
	}
	folders := make([]*os.File, 0, len(chain)+1) // the layer's own, then those below, the nearest first
	defer func() {
		for _, f := range folders {
			_ = f.Close() // nothing was written
		}
	}()
	for _, path := range append([]string{root}, l.below(chain)...) {
		f, err := os.OpenFile(path, unix.O_PATH|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		folders = append(folders, f)
	}
	for _, dir := range passed {
		if err := inheritOne(folders[0], dir, folders[1:]); err != nil {
			return fmt.Errorf("folder %q of the layers below: %w", dir, err)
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

// inheritOne copies from the nearest layer that has the folder. A layer that has something else there ends the search.
func inheritOne(root *os.File, dir string, below []*os.File) error {
	// A later entry of the layer may have put a link in the place of a folder: it must lead nowhere.
	to, err := openFolder(root, dir, unix.RESOLVE_BENEATH|unix.RESOLVE_NO_SYMLINKS)
	if to == nil {
		return err
	}
	defer to.Close()
	for _, layer := range below {
		from, err := openFolder(layer, dir, unix.RESOLVE_IN_ROOT|unix.RESOLVE_NO_MAGICLINKS)
		if errors.Is(err, unix.ENOENT) {
			continue
		}
		if from == nil {
			return err
		}
		return errors.Join(copyFolder(from, to), from.Close())
	}
	return nil
}

// openFolder gives nil where there is something else than a folder. In the unpacked layer, which is resolved beneath its
// root, having nothing there counts as that too.
func openFolder(root *os.File, dir string, resolve uint64) (*os.File, error) {
	fd, err := unix.Openat2(int(root.Fd()), dir, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: resolve})
	switch {
	case errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP), errors.Is(err, unix.ENOENT) && resolve&unix.RESOLVE_BENEATH != 0:
		return nil, nil
	case err != nil:
		return nil, err
	}
	return os.NewFile(uintptr(fd), dir), nil
}

// copyFolder acts on what is open, and on no name.
func copyFolder(from, to *os.File) error {
	var st unix.Stat_t
	if err := unix.Fstat(int(from.Fd()), &st); err != nil {
		return err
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
		return err
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, target, []unix.Timespec{st.Atim, st.Mtim}, 0)
}

// copyAttributes copies what images may bring. Those of overlayfs say something of their own layer alone.
func copyAttributes(from, to string) error {
	list := make([]byte, 64<<10)
	n, err := unix.Listxattr(from, list)
	if errors.Is(err, unix.ENOTSUP) || err == nil && n == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	value := make([]byte, 64<<10) // the most that Linux has
	for name := range strings.SplitSeq(strings.Trim(string(list[:n]), "\x00"), "\x00") {
		if !strings.HasPrefix(name, "user.") {
			continue
		}
		n, err := unix.Getxattr(from, name, value)
		if err != nil {
			return err
		}
		if err := unix.Setxattr(to, name, value[:n], 0); err != nil {
			return err
		}
	}
	return nil
}
