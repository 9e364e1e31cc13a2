package diskimage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// noCopyOnWrite is FS_NOCOW_FL. Without it, btrfs needs new blocks for each overwrite.
const noCopyOnWrite = 0x00800000

// Create creates an image of size bytes. fill receives the image under a temporary name, while it is all zeros. If Create
// fails, it leaves no temporary file behind.
func Create(path string, size int64, fill func(*os.File) error) error {
	// The temporary file is a new inode, so the mkfs of a killed agent cannot write to it.
	return datadir.Write(path, datadir.Options{}, func(f *os.File) error {
		disableCopyOnWrite(f) // best effort; the image works without it
		if err := reserve(f, 0, size); err != nil {
			return err
		}
		failpoint.Here(failpoint.DiskImageAllocated)
		if err := fill(f); err != nil {
			return err
		}
		failpoint.Here(failpoint.DiskImageFilled)
		return finish(f, size)
	})
}

// recreate creates an empty file with the same flags as an image, in place of any file at path.
func recreate(path string) (*os.File, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	disableCopyOnWrite(f) // best effort; the file works without it
	return f, nil
}

// disableCopyOnWrite sets noCopyOnWrite, which has an effect only while the file is empty. It ignores errors, because most
// file systems do not support the flag, and the image works without it.
func disableCopyOnWrite(f *os.File) {
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil {
		return
	}
	_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags|noCopyOnWrite))
}

// finish fills the holes that some versions of mkfs punch, and writes the image to the disk.
func finish(f *os.File, size int64) error {
	if err := f.Sync(); err != nil {
		return err
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // the loop device bypasses the cache; a failure only wastes memory
	// If Fstatfs fails, or Reserved cannot examine the file and returns 0, reserve the blocks as on any other file system.
	var host unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &host) == nil && host.Type == unix.XFS_SUPER_MAGIC && Reserved(f.Name()) >= size {
		return nil // XFS requires free space even to allocate a range that is already allocated
	}
	if err := reserve(f, 0, size); err != nil {
		return err
	}
	return f.Sync()
}

// reserve allocates the blocks first, so the file is never longer than its reservation.
func reserve(f *os.File, from, to int64) error {
	err := error(unix.EINTR)
	for err == unix.EINTR {
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, from, to-from)
	}
	// Reserved returns 0 if it cannot examine the file, so that case is also reported as a lack of support.
	hadNoEffect := err == nil && Reserved(f.Name()) < to-from
	if err == unix.EOPNOTSUPP || hadNoEffect {
		return fmt.Errorf("the file system of %s cannot reserve space; use ext4, XFS or btrfs for the data directory", f.Name())
	}
	if err != nil {
		return fmt.Errorf("reserve %d MiB for %s: %w", (to-from)>>20, f.Name(), err)
	}
	return f.Truncate(to)
}

// Extend makes an image longer. It never shortens one. If the space cannot be reserved, it truncates the image back to its
// old length. If only the final sync fails, the image keeps its new length.
func Extend(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	old, err := f.Seek(0, io.SeekEnd)
	if err != nil || old >= size {
		return err
	}
	if err := reserve(f, old, size); err != nil {
		return errors.Join(err, f.Truncate(old))
	}
	return f.Sync()
}

// FillHoles reserves all blocks of an image. It changes no content, so the image may be in use.
func FillHoles(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	return finish(f, size)
}

// Size returns the length of an image or of a block device.
func Size(path string) (int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Seek(0, io.SeekEnd)
}

// Reserved returns the bytes that a file takes on the host. It returns 0 if the file is missing or cannot be examined.
func Reserved(path string) int64 {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil {
		return 0
	}
	return stat.Blocks * 512
}
