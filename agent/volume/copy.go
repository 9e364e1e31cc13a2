package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// copier copies a tree with its owners, modes, times, hard links and extended attributes. It follows no symbolic link and
// does not wait for the disk. The source must not change meanwhile.
type copier struct {
	firstUser uint32               // is subtracted from users and groups
	linked    map[[2]uint64]string // the first copy of each file with hard links, by device and inode
}

// copy copies a file or a tree with its metadata. It stops at the first error, and the caller must then remove the partial
// copy.
func (c copier) copy(ctx context.Context, from, to string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var stat unix.Stat_t
	err := unix.Lstat(from, &stat)
	if err != nil {
		return &fs.PathError{Op: "lstat", Path: from, Err: err}
	}
	switch stat.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		err = c.copyDir(ctx, from, to)
	case unix.S_IFREG:
		inode := [2]uint64{stat.Dev, stat.Ino}
		if first, ok := c.linked[inode]; ok {
			return os.Link(first, to)
		}
		if stat.Nlink > 1 {
			c.linked[inode] = to
		}
		err = copyFile(from, to)
	case unix.S_IFLNK:
		var target string
		target, err = os.Readlink(from)
		if err == nil {
			err = os.Symlink(target, to)
		}
	case unix.S_IFIFO:
		err = os.NewSyscallError("mkfifo", unix.Mkfifo(to, 0o600))
	default:
		return nil // devices and sockets of an image are of no use in a volume
	}
	if err != nil {
		return err
	}
	if err := c.copyMetadata(from, to, &stat); err != nil {
		return &fs.PathError{Op: "set the attributes of", Path: to, Err: err}
	}
	return nil
}

func (c copier) copyDir(ctx context.Context, from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	for _, e := range entries {
		if err := c.copy(ctx, filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func copyFile(from, to string) error {
	in, err := os.OpenFile(from, os.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// copyMetadata sets the owner first, because chown clears setuid bits and capabilities.
func (c copier) copyMetadata(from, to string, stat *unix.Stat_t) error {
	if err := unix.Lchown(to, c.imageID(stat.Uid), c.imageID(stat.Gid)); err != nil {
		return fmt.Errorf("chown: %w", err)
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFLNK {
		if err := unix.Chmod(to, stat.Mode&0o7777); err != nil {
			return fmt.Errorf("chmod: %w", err)
		}
		if err := c.copyXattrs(from, to); err != nil {
			return err
		}
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, to, []unix.Timespec{stat.Atim, stat.Mtim}, unix.AT_SYMLINK_NOFOLLOW)
}

// imageID converts a user or group ID back to its value in the image. An unmapped ID appears as nobody, and is left as it
// is.
func (c copier) imageID(id uint32) int {
	if id < c.firstUser {
		return int(id)
	}
	return int(id - c.firstUser)
}

// copyXattrs leaves out SELinux labels. With shifted owners it also leaves out ACLs and capabilities, which hold user IDs.
func (c copier) copyXattrs(from, to string) error {
	// ENOTSUP means that a file system has no such attributes, and is ignored here and below. After any other error size is
	// -1, and the second call reports the failure.
	size, err := unix.Llistxattr(from, nil)
	if size == 0 || errors.Is(err, unix.ENOTSUP) {
		return nil
	}
	buffer := make([]byte, 64<<10) // the kernel's limit for the list and for a value
	if size, err = unix.Llistxattr(from, buffer); err != nil {
		return fmt.Errorf("list the extended attributes: %w", err)
	}
	for name := range strings.SplitSeq(string(buffer[:size]), "\x00") {
		mayHoldShiftedIDs := c.firstUser != 0 && !strings.HasPrefix(name, "user.")
		if name == "" || name == "security.selinux" || mayHoldShiftedIDs {
			continue
		}
		n, err := unix.Lgetxattr(from, name, buffer)
		if err == nil {
			err = unix.Lsetxattr(to, name, buffer[:n], 0)
		}
		if err != nil && !errors.Is(err, unix.ENOTSUP) {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
