package image

import (
	"archive/tar"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// These names mark something in a lower layer as deleted (OCI image-spec, layer.md, "Whiteouts").
const (
	whiteoutPrefix = ".wh."
	opaqueMarker   = ".wh..wh..opq"
)

// convert writes whiteouts in the format of overlayfs: a 0:0 character device hides one name, and the opaque attribute
// hides everything that lower layers have in a directory. It is called with each entry's path on disk, and reports whether
// the entry itself still has to be written.
//
// A whiteout affects only lower layers, regardless of its position in the archive. If this layer has its own entry at that
// path, the entry stays, and a directory then hides the lower one.
func (w *layerWriter) convert(hdr *tar.Header, path string) (bool, error) {
	w.recordParents(filepath.Dir(path))
	dir, base := filepath.Split(path)
	if base == opaqueMarker {
		return false, setOpaque(dir)
	}
	original, isWhiteout := strings.CutPrefix(base, whiteoutPrefix)
	if !isWhiteout {
		if w.whiteouts[path] && hdr.Typeflag == tar.TypeDir {
			return true, w.openWhiteout(path)
		}
		delete(w.whiteouts, path)
		if hdr.Typeflag == tar.TypeDir {
			w.explicit[path] = true
		} else {
			delete(w.explicit, path)
		}
		return true, nil
	}
	target := filepath.Join(dir, original)
	info, err := os.Lstat(target)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		w.whiteouts[target] = true
		return false, unix.Mknod(target, unix.S_IFCHR, 0)
	case err != nil:
		return false, err
	case info.IsDir():
		return false, setOpaque(target)
	}
	return false, nil
}

// openWhiteouts turns any whiteouts among the parents of name into opaque directories, for a layer that deletes something
// and puts a directory in its place. It stops at anything that is not a directory, so it never follows a symlink that has
// replaced one.
func (w *layerWriter) openWhiteouts(name string) error {
	if len(w.whiteouts) == 0 {
		return nil
	}
	dir := w.root
	for part := range strings.SplitSeq(filepath.Dir(name), "/") {
		dir = filepath.Join(dir, part)
		info, err := os.Lstat(dir)
		switch {
		case err == nil && info.IsDir():
		case err == nil && w.whiteouts[dir]:
			if err := w.openWhiteout(dir); err != nil {
				return err
			}
		default:
			return nil // if the entry cannot be created, unpacking it will report that
		}
	}
	return nil
}

// openWhiteout replaces a whiteout with an opaque directory. The directories above it must not be links.
func (w *layerWriter) openWhiteout(path string) error {
	delete(w.whiteouts, path)
	info, err := os.Lstat(path)
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return nil // the whiteout was replaced; after an error of Lstat, unpacking the entry reports any real problem
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	w.explicit[path] = true // it hides what is below, so there is nothing to inherit
	if err := os.Mkdir(path, 0o755); err != nil {
		return err
	}
	if err := os.Chmod(path, 0o755); err != nil { // override the umask
		return err
	}
	return setOpaque(path)
}

func setOpaque(dir string) error {
	return unix.Lsetxattr(filepath.Clean(dir), "trusted.overlay.opaque", []byte{'y'}, 0)
}
