package volume

import (
	"context"
	"io/fs"
	"path/filepath"
	"syscall"
)

// DiskUsage estimates the disk space that a file or a directory takes. Files that cannot be examined are left out, and if ctx
// is canceled, it returns the sum so far.
func DiskUsage(ctx context.Context, path string) (sum int64) {
	linked := map[uint64]bool{}
	_ = filepath.WalkDir(path, func(_ string, d fs.DirEntry, err error) error { // the only error is that of ctx
		if err != nil {
			return nil
		}
		if info, err := d.Info(); err == nil {
			st := info.Sys().(*syscall.Stat_t)
			if !linked[st.Ino] {
				sum += st.Blocks * 512
			}
			if st.Nlink > 1 && !d.IsDir() {
				linked[st.Ino] = true
			}
		}
		return ctx.Err()
	})
	return sum
}
