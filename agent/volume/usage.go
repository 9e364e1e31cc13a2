package volume

import (
	"context"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/dirtree"
)

// DiskUsage estimates the disk space that a file or a directory takes. Files that cannot be examined are left out, and if ctx
// is canceled, it returns the sum so far.
func DiskUsage(ctx context.Context, path string) (sum int64) {
	const blockSize = 512
	var root unix.Stat_t
	if unix.Lstat(path, &root) != nil {
		return 0
	}
	if root.Mode&unix.S_IFMT != unix.S_IFDIR {
		return root.Blocks * blockSize
	}
	linked := map[uint64]bool{}
	count := func(e dirtree.Entry) (isDir bool, err error) {
		var st unix.Stat_t
		if err := unix.Fstatat(int(e.Dir.Fd()), e.Name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return false, err
		}
		if !linked[st.Ino] {
			sum += st.Blocks * blockSize
		}
		isDir = st.Mode&unix.S_IFMT == unix.S_IFDIR
		if st.Nlink > 1 && !isDir {
			linked[st.Ino] = true
		}
		return isDir, nil
	}
	_ = dirtree.Walk(ctx, path, dirtree.Visitor{Enter: count, KeepGoing: true}) // an error only makes the estimate smaller
	return sum
}
