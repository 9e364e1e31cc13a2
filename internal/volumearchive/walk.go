//go:build linux

package volumearchive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/dirtree"
)

const (
	// maxPath is Linux's PATH_MAX. Each entry of an archive has its whole path, so without a limit the size of an archive
	// would grow with the square of the depth.
	maxPath     = 4096
	xattrRecord = "SCHILY.xattr."
	// maxXattr is Linux's limit of a value, and of the list of names.
	maxXattr = 64 << 10
	// selinuxLabel belongs to the node's policy.
	selinuxLabel = "security.selinux"
)

var fileTypes = map[uint32]byte{unix.S_IFREG: tar.TypeReg, unix.S_IFDIR: tar.TypeDir, unix.S_IFLNK: tar.TypeSymlink,
	unix.S_IFCHR: tar.TypeChar, unix.S_IFBLK: tar.TypeBlock, unix.S_IFIFO: tar.TypeFifo}

// ErrPathTooLong is wrapped by the error for a directory whose paths are too long to archive.
var ErrPathTooLong = fmt.Errorf("the path is longer than %d bytes, which is the limit for exports and moves; "+
	"shorten it from a pod, or pack that directory into a tar file", maxPath)

// CheckDir fails with ErrPathTooLong if WriteDir would. It reads only the names, so it is quick.
func CheckDir(ctx context.Context, dir string) error {
	return dirtree.Walk(ctx, dir, dirtree.Visitor{Enter: func(e dirtree.Entry) (bool, error) {
		if e.PathLen() > maxPath {
			return false, e.Wrap(ErrPathTooLong)
		}
		return true, nil
	}})
}

type walker struct {
	visit   func(*tar.Header, *os.File) error
	maxPath int
	linked  map[[2]uint64]string // the first name of each file that has several, by device and inode
	buf     []byte
}

// walk visits a directory and its content in the order of the names. Only a regular file comes with its content. A path of
// more than maxPath bytes is an error.
func walk(ctx context.Context, dir string, maxPath int, visit func(*tar.Header, *os.File) error) error {
	w := walker{visit, maxPath, map[[2]uint64]string{}, make([]byte, maxXattr)}
	return dirtree.Walk(ctx, dir, dirtree.Visitor{Enter: w.entry})
}

func (w walker) entry(e dirtree.Entry) (isDir bool, err error) {
	if e.PathLen() > w.maxPath {
		return false, e.Wrap(ErrPathTooLong)
	}
	h, err := w.header(e.Dir, e.Name, e.Path())
	if err != nil || h == nil {
		return false, e.Wrap(err)
	}
	if h.Typeflag != tar.TypeReg {
		return h.Typeflag == tar.TypeDir, w.visit(h, nil)
	}
	f, err := openAt(e.Dir, e.Name, unix.O_RDONLY|unix.O_NONBLOCK)
	if err != nil {
		return false, e.Wrap(err)
	}
	defer f.Close()
	return false, w.visit(h, f)
}

// header returns nil for a socket.
func (w walker) header(parent *os.File, name, path string) (*tar.Header, error) {
	var st unix.Statx_t
	if err := unix.Statx(int(parent.Fd()), name, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS, &st); err != nil {
		return nil, fmt.Errorf("stat: %w", err)
	}
	if name != "." && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
		return nil, errors.New("another file system is mounted there; unmount it")
	}
	kind, ok := fileTypes[uint32(st.Mode)&unix.S_IFMT]
	if !ok {
		return nil, nil
	}
	h := &tar.Header{Name: path, Typeflag: kind, Mode: int64(st.Mode & 0o7777), Uid: int(st.Uid), Gid: int(st.Gid),
		ModTime: time.Unix(st.Mtime.Sec, int64(st.Mtime.Nsec)), Devmajor: int64(st.Rdev_major), Devminor: int64(st.Rdev_minor)}
	if kind != tar.TypeDir && st.Nlink > 1 {
		id := [2]uint64{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino}
		if first, seen := w.linked[id]; seen {
			h.Typeflag = tar.TypeLink
			h.Linkname = first
			return h, nil
		}
		w.linked[id] = path
	}
	switch kind {
	case tar.TypeReg:
		h.Size = int64(st.Size)
	case tar.TypeDir:
		h.Name += "/"
	case tar.TypeSymlink:
		n, err := unix.Readlinkat(int(parent.Fd()), name, w.buf)
		if err != nil {
			return nil, fmt.Errorf("read the link: %w", err)
		}
		h.Linkname = string(w.buf[:n])
	}
	return h, w.readXattrs(h, pathAt(parent, name))
}

// readXattrs adds the file's extended attributes to h. A file system that does not support them is not an error.
func (w walker) readXattrs(h *tar.Header, path string) error {
	n, err := unix.Llistxattr(path, w.buf)
	if errors.Is(err, unix.ENOTSUP) {
		return nil
	} else if err != nil {
		return fmt.Errorf("list the attributes: %w", err)
	}
	h.PAXRecords = map[string]string{}
	for name := range strings.SplitSeq(string(w.buf[:n]), "\x00") {
		if name == "" || name == selinuxLabel {
			continue
		}
		n, err := unix.Lgetxattr(path, name, w.buf)
		if err != nil {
			return fmt.Errorf("attribute %s: %w", name, err)
		}
		// A key ends at "=", so GNU tar escapes that sign.
		h.PAXRecords[xattrRecord+strings.ReplaceAll(strings.ReplaceAll(name, "%", "%25"), "=", "%3D")] = string(w.buf[:n])
	}
	return nil
}

// openAt opens one name in a directory, and fails for a link.
func openAt(parent *os.File, name string, flags int) (*os.File, error) {
	fd, err := unix.Openat(int(parent.Fd()), name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// pathAt is for the calls on attributes, which take no descriptor of a directory.
func pathAt(parent *os.File, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", parent.Fd(), name)
}
