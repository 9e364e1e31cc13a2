//go:build linux

package volumearchive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	accessACL  = "system.posix_acl_access"
	defaultACL = "system.posix_acl_default"
)

// ExtractDir extracts the archive into an empty directory that nothing else is using, and syncs it. If Holt wrote the
// archive, it then reads the files back and verifies them. After an error, the caller must remove the directory.
func (r *Reader) ExtractDir(ctx context.Context, dir string) error {
	if err := r.CheckMode(false); err != nil {
		return err
	}
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	x := &extractor{root: root, sent: newDigest()}
	err = r.each(func(h *tar.Header, content *content) error { return x.entry(ctx, h, content) })
	// leave closes the last open directory, so it must run after an error too.
	if err := errors.Join(err, x.leave()); err != nil {
		return err
	}
	if err := unix.Syncfs(int(root.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	if !r.Hashed() {
		return nil
	}
	stored := newDigest()
	// There is no limit on paths here, because the archive may come from a version of Holt that had none.
	err = walk(ctx, dir, math.MaxInt, func(h *tar.Header, content *os.File) error {
		// This only adds the header to a hash, and cannot fail.
		stored.header(h)
		return stored.readBack(ctx, content, h.Size)
	})
	if err != nil {
		return err
	}
	return x.sent.compare(stored)
}

type extractor struct {
	root *os.File
	sent digest
	// parent is the open directory of the last entry. Creating entries changes its modification time, so parentTime is
	// restored when the extractor leaves it.
	parent     *os.File
	parentPath []string
	parentTime unix.Timespec
}

// split returns the directories that lead to an entry, and its name there. The root is "." in itself.
func split(path string) (dirs []string, name string, err error) {
	parts := slices.DeleteFunc(strings.Split(path, "/"), func(part string) bool { return part == "" || part == "." })
	if slices.Contains(parts, "..") {
		return nil, "", errors.New("a path that contains \"..\" could point outside the volume")
	}
	if len(parts) == 0 {
		return nil, ".", nil
	}
	return parts[:len(parts)-1], parts[len(parts)-1], nil
}

// open opens a directory, and makes the directories that the archive has not listed.
func (x *extractor) open(dirs []string) (*os.File, error) {
	// One call usually does it. Descending level by level for each entry would make a deep tree very slow.
	how := unix.OpenHow{Flags: unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(int(x.root.Fd()), "./"+strings.Join(dirs, "/"), &how)
	if err == nil {
		return os.NewFile(uintptr(fd), "directory"), nil
	}
	return x.descend(dirs)
}

// descend is open for a path that is incomplete, invalid, or too long for the kernel.
func (x *extractor) descend(dirs []string) (*os.File, error) {
	at, err := openAt(x.root, ".", unix.O_DIRECTORY)
	// The first error stops the descent, and is returned below.
	for _, name := range dirs {
		if err != nil {
			break
		}
		above := at
		at, err = openAt(above, name, unix.O_DIRECTORY)
		if errors.Is(err, unix.ENOENT) {
			err = unix.Mkdirat(int(above.Fd()), name, 0o755)
			if err == nil {
				at, err = openAt(above, name, unix.O_DIRECTORY)
			}
		}
		// Nothing is written to a directory's descriptor, so its Close cannot lose data.
		above.Close()
	}
	if errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil, errors.New("its path goes through a link or a file instead of a directory")
	}
	return at, err
}

// enter opens dirs as x.parent. The caller must close it with leave, even after an error.
func (x *extractor) enter(dirs []string) (err error) {
	if x.parent != nil && slices.Equal(dirs, x.parentPath) {
		return nil
	}
	if err := x.leave(); err != nil {
		return err
	}
	if x.parent, err = x.open(dirs); err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(x.parent.Fd()), &st); err != nil {
		return fmt.Errorf("stat its directory: %w", err)
	}
	x.parentPath = dirs
	x.parentTime = st.Mtim
	return nil
}

func (x *extractor) leave() error {
	parent := x.parent
	x.parent = nil
	if parent == nil {
		return nil
	}
	defer parent.Close()
	return setTime(parent, ".", x.parentTime)
}

func (x *extractor) entry(ctx context.Context, h *tar.Header, content *content) error {
	dirs, name, err := split(h.Name)
	if err != nil {
		return err
	}
	if err := x.enter(dirs); err != nil {
		return err
	}
	// This only adds the header to a hash, and cannot fail.
	x.sent.header(h)
	err = x.create(ctx, h, name, content)
	if errors.Is(err, unix.EEXIST) { // as for tar, the later entry wins
		err = unix.Unlinkat(int(x.parent.Fd()), name, 0)
		if err == nil {
			err = x.create(ctx, h, name, content)
		} else if errors.Is(err, unix.EISDIR) && h.Typeflag == tar.TypeDir {
			// The directory already exists, so keep it and only set its metadata.
			err = nil
		}
	}
	if err != nil || h.Typeflag == tar.TypeLink {
		return err
	}
	if err := setMetadata(x.parent, name, h); err != nil {
		return err
	}
	mtime, err := unix.TimeToTimespec(h.ModTime)
	if err != nil {
		return err
	}
	if name == "." {
		x.parentTime = mtime
	}
	if err := setTime(x.parent, name, mtime); err != nil {
		return fmt.Errorf("set the modification time: %w", err)
	}
	return ctx.Err()
}

func (x *extractor) create(ctx context.Context, h *tar.Header, name string, content *content) error {
	parent := int(x.parent.Fd())
	device := int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor)))
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeGNUSparse:
		return x.file(ctx, h, name, content)
	case tar.TypeDir:
		return unix.Mkdirat(parent, name, 0o700)
	case tar.TypeSymlink:
		return unix.Symlinkat(h.Linkname, parent, name)
	case tar.TypeLink:
		return x.link(h.Linkname, name)
	case tar.TypeChar:
		return unix.Mknodat(parent, name, unix.S_IFCHR, device)
	case tar.TypeBlock:
		return unix.Mknodat(parent, name, unix.S_IFBLK, device)
	case tar.TypeFifo:
		return unix.Mknodat(parent, name, unix.S_IFIFO, 0)
	}
	return fmt.Errorf("the tar entry type %q is not supported; create a complete archive in a single file", h.Typeflag)
}

func (x *extractor) link(target, name string) error {
	dirs, first, err := split(target)
	if err != nil {
		return err
	}
	from, err := x.open(dirs)
	if err != nil {
		return err
	}
	defer from.Close()
	if slices.Equal(dirs, x.parentPath) && first == name { // tar writes this for a file that it was given twice
		return nil
	}
	if err := unix.Linkat(int(from.Fd()), first, int(x.parent.Fd()), name, 0); err != nil {
		return fmt.Errorf("hard link to %q: %w", target, err)
	}
	return nil
}

// file extracts a regular file. It leaves holes only in a sparse file, because databases write zeros to reserve space.
func (x *extractor) file(ctx context.Context, h *tar.Header, name string, content *content) error {
	f, err := openAt(x.parent, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return err
	}
	sparse := content.sparse
	if err := f.Truncate(h.Size); err != nil {
		return errors.Join(err, f.Close())
	}
	err = x.sent.content(ctx, content, h.Size, content.extents, func(chunk []byte, offset int64) error {
		unit := len(chunk)
		if sparse && !isZero(chunk) {
			unit = pageSize
		}
		for part := range slices.Chunk(chunk, unit) {
			if !sparse || !isZero(part) {
				if _, err := f.WriteAt(part, offset); err != nil {
					return err
				}
			}
			offset += int64(len(part))
		}
		return nil
	})
	return errors.Join(err, f.Close())
}

// setMetadata sets the owner first, because that clears the setuid bit and the capabilities.
func setMetadata(parent *os.File, name string, h *tar.Header) error {
	if uint64(h.Uid) >= math.MaxUint32 || uint64(h.Gid) >= math.MaxUint32 {
		return fmt.Errorf("the owner %d:%d is out of range", h.Uid, h.Gid)
	}
	if err := unix.Fchownat(int(parent.Fd()), name, h.Uid, h.Gid, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return fmt.Errorf("set the owner: %w", err)
	}
	path := pathAt(parent, name)
	if h.Typeflag != tar.TypeSymlink {
		// Drop any ACL that the file inherited from its directory. This is a best effort, and every error is ignored.
		for _, inherited := range []string{accessACL, defaultACL} {
			_ = unix.Lremovexattr(path, inherited) // most files have no ACL
		}
		if err := unix.Fchmodat(int(parent.Fd()), name, uint32(h.Mode&0o7777), 0); err != nil {
			return fmt.Errorf("set the mode: %w", err)
		}
	}
	for text, binary := range map[string]string{"SCHILY.acl.access": accessACL, "SCHILY.acl.default": defaultACL} {
		if h.PAXRecords[text] != "" && h.PAXRecords[xattrRecord+accessACL]+h.PAXRecords[xattrRecord+defaultACL] == "" {
			return fmt.Errorf("its ACL is stored as text, with names that differ between machines; create the archive with tar --xattrs, which stores %s", binary)
		}
	}
	for key, value := range h.PAXRecords {
		attribute, ok := strings.CutPrefix(key, xattrRecord)
		if !ok || attribute == selinuxLabel {
			continue
		}
		attribute = strings.ReplaceAll(strings.ReplaceAll(attribute, "%3D", "="), "%25", "%")
		if err := unix.Lsetxattr(path, attribute, []byte(value), 0); err != nil {
			return fmt.Errorf("attribute %s: %w", attribute, err)
		}
	}
	return nil
}

func setTime(parent *os.File, name string, mtime unix.Timespec) error {
	return unix.UtimesNanoAt(int(parent.Fd()), name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, mtime}, unix.AT_SYMLINK_NOFOLLOW)
}
