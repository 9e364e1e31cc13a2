package datadir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// zfsMagic identifies ZFS in the result of statfs.
const zfsMagic = 0x2fc12fc1

// Preallocate gives f the blocks of a range, so that writes to that range succeed on a full disk. The file's size and
// content stay the same, and the range may lie beyond its end. If it fails, f may have some of the blocks.
//
// It fails with errors.ErrUnsupported if the file system cannot promise that. A copy-on-write file system cannot, even if
// it accepts the system call, because it needs a new block for every write.
func Preallocate(f *os.File, offset, length int64) error {
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &disk); err != nil {
		return &os.PathError{Op: "statfs", Path: f.Name(), Err: err}
	}
	switch uint32(disk.Type) {
	case unix.BTRFS_SUPER_MAGIC, unix.BCACHEFS_SUPER_MAGIC, unix.NILFS_SUPER_MAGIC, zfsMagic:
		return errors.ErrUnsupported
	}
	for {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, length)
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EINTR) {
			return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
		}
	}
}

// Allocated returns the bytes that f takes on the disk, including preallocated blocks and the file system's own records.
func Allocated(f *os.File) (int64, error) {
	const blockSize = 512 // the unit of st_blocks on every file system
	var stat unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
		return 0, &os.PathError{Op: "stat", Path: f.Name(), Err: err}
	}
	return stat.Blocks * blockSize, nil
}
