package shadow

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/dirtree"
)

const (
	// DataName is the name of the copy in Copy.Dir.
	DataName = "data"
	// bookkeepingName is the directory in Copy.Dir that holds everything else that belongs to this package.
	bookkeepingName = "bookkeeping"
)

// ErrChanged is wrapped by the error of Finish if the source was still being written.
var ErrChanged = errors.New("the file changed while it was being copied")

// Copy is the shadow copy of one volume.
type Copy struct {
	// Dir is created if it is missing. Only root may be able to reach it, because the copy has the volume's setuid programs
	// and device nodes. All names in it except for "data" and "bookkeeping" belong to the caller.
	Dir string
	// Room is called before the copy takes about that much more disk space, and its error stops the pass. Reflinks do not
	// count, because they take space only when the source is overwritten later. It may be nil.
	Room func(bytes int64) error
	// Progress receives the bytes that the pass has compared or copied so far. It may be nil. The calls of Room and Progress
	// come from several goroutines, but never overlap.
	Progress func(bytes int64)

	// settleTime replaces defaultSettleTime in tests.
	settleTime time.Duration
}

// Result describes the copy after a pass.
type Result struct {
	// Files counts the names of everything except directories.
	Files int64
	// Bytes is the disk space that the data takes. Holes do not count, hard links count once, and reflinks count in full.
	Bytes int64
	// Changed is how many bytes the pass had to compare, copy or clone.
	Changed int64
	// Cloned reports whether reflinks work between the source and the copy.
	Cloned bool
}

// Path returns the path of the copy, which is a directory, or a sparse file if the source is a block device.
func (c *Copy) Path() string { return filepath.Join(c.Dir, DataName) }

// Update brings the copy close to source, which is a directory or a block device, so that Finish has little left to do.
// The source may change meanwhile.
func (c *Copy) Update(ctx context.Context, source string) (Result, error) {
	return c.run(ctx, source, false)
}

// Finish makes the copy equal to source, whose writers must be frozen. If it notices a change anyway, its error wraps
// ErrChanged. It is fastest right after a successful Update.
func (c *Copy) Finish(ctx context.Context, source string) (Result, error) {
	return c.run(ctx, source, true)
}

// Remove deletes the copy and its bookkeeping. It also deletes Dir, unless the caller has files there.
func (c *Copy) Remove() error {
	// The bookkeeping goes first, so that it never describes files that are gone.
	for _, name := range []string{bookkeepingName, DataName} {
		if err := dirtree.RemoveAll(filepath.Join(c.Dir, name)); err != nil {
			return fmt.Errorf("remove the shadow copy: %w", err)
		}
	}
	err := os.Remove(c.Dir)
	if err == nil || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTEMPTY) {
		return nil
	}
	return fmt.Errorf("remove the shadow copy: %w", err)
}

func (c *Copy) run(ctx context.Context, source string, final bool) (Result, error) {
	p := newPass(ctx, c, final)
	if err := p.run(source); err != nil {
		return Result{}, err
	}
	return Result{Files: p.files, Bytes: p.bytes, Changed: p.meter.done, Cloned: p.cloning.Load()}, nil
}
