package shadow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
)

// The files in the bookkeeping directory.
const (
	indexName        = "index"
	partialIndexName = "index.partial"
	// updatedName exists while the last pass is a successful Update, so that the index describes the copy as it is.
	updatedName = "updated"
	// bootName holds the boot ID of the last successful pass.
	bootName  = "boot"
	probeName = "probe"
)

// pass is one call of Update or Finish.
type pass struct {
	ctx         context.Context
	dir         string
	bookkeeping string
	final       bool // the pass is Finish
	meter       meter
	files       int64
	bytes       int64

	bootID string
	// rebooted means that a power cut may have left copies with new content and an old ctime.
	rebooted bool
	// trustIndex means that the copies need no stat, because nothing has touched them since the index was written.
	trustIndex bool
	oldIndex   *indexReader
	newIndex   *indexWriter // nil in Finish

	started     time.Time
	settleTime  time.Duration
	canSettle   bool // the source's file system updates the ctime for every write that follows a flush
	slowFlushes atomic.Int64
	cloning     atomic.Bool

	sourceRoot   int
	targetRoot   int
	readOnlyRoot int // see readSourceLink
	// key is the path of the current entry, with a zero byte before each name. Such keys sort in the order of the walk.
	key []byte
	// linked has the copies of the source's inodes that have several names.
	linked map[inodeID]firstName
	// taken has the inodes of the copy that may have several names, and already stand for an inode of the source.
	taken map[uint64]bool

	buffers []byte // for the workers, and aligned for O_DIRECT
	scratch []byte // for the walk
}

func newPass(ctx context.Context, c *Copy, final bool) *pass {
	return &pass{
		ctx:          ctx,
		dir:          c.Dir,
		bookkeeping:  filepath.Join(c.Dir, bookkeepingName),
		final:        final,
		meter:        meter{room: c.Room, progress: c.Progress},
		settleTime:   cmp.Or(c.settleTime, defaultSettleTime),
		readOnlyRoot: closed,
		linked:       map[inodeID]firstName{},
		taken:        map[uint64]bool{},
		scratch:      make([]byte, maxXattr),
	}
}

func (p *pass) run(source string) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	handle, info, err := openAndStat(unix.AT_FDCWD, source, unix.O_PATH)
	if err != nil {
		return fmt.Errorf("%s: %w", source, err)
	}
	defer unix.Close(handle)
	if info.kind() != unix.S_IFDIR && info.kind() != unix.S_IFBLK {
		return fmt.Errorf("%s is neither a directory nor a block device", source)
	}
	if err := p.begin(); err != nil {
		return err
	}
	dir, dirInfo, err := openAndStat(unix.AT_FDCWD, p.dir, unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return fmt.Errorf("%s: %w", p.dir, err)
	}
	defer unix.Close(dir)
	p.buffers, err = unix.Mmap(-1, 0, maxWorkers*2*bufferSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return fmt.Errorf("allocate buffers: %w", err)
	}
	defer func() { _ = unix.Munmap(p.buffers) }() // fails only for a range that is not mapped

	if info.kind() == unix.S_IFBLK {
		err = p.copyDevice(handle, dir)
	} else {
		sameFileSystem := info.device == dirInfo.device
		p.cloning.Store(sameFileSystem && diskimage.CanReflink(p.file(probeName)))
		err = p.copyTree(handle, dir)
	}
	if err != nil {
		return err
	}
	return p.end()
}

// file returns the path of a file in the bookkeeping directory.
func (p *pass) file(name string) string { return filepath.Join(p.bookkeeping, name) }

// begin finds out how the last pass ended, and records that the copy is about to change.
func (p *pass) begin() error {
	if err := os.MkdirAll(p.bookkeeping, 0o700); err != nil {
		return err
	}
	bootID, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	p.bootID = strings.TrimSpace(string(bootID))
	lastBootID, _ := os.ReadFile(p.file(bootName)) // an unreadable file counts as a reboot, which is the safe side
	p.rebooted = string(lastBootID) != p.bootID

	err = os.Remove(p.file(updatedName))
	if errors.Is(err, unix.ENOENT) {
		return p.awaitNewCtime()
	}
	p.trustIndex = p.final
	return err
}

// end records that the pass has succeeded.
func (p *pass) end() error {
	if p.rebooted {
		if err := os.WriteFile(p.file(bootName), []byte(p.bootID), 0o600); err != nil {
			return err
		}
	}
	if p.final {
		return nil
	}
	// Waiting here spares Finish the wait, during which the pods would be frozen.
	if err := p.awaitNewCtime(); err != nil {
		return err
	}
	return os.WriteFile(p.file(updatedName), nil, 0o600)
}

// awaitNewCtime waits for the next tick of the copy's file system. Otherwise, a copy that two passes write in quick
// succession could keep its ctime.
func (p *pass) awaitNewCtime() error {
	var first int64
	for attempt := 0; p.ctx.Err() == nil; attempt++ {
		if err := os.Chmod(p.bookkeeping, 0o700); err != nil {
			return err
		}
		info, err := statAt(unix.AT_FDCWD, p.bookkeeping)
		if err != nil {
			return fmt.Errorf("%s: %w", p.bookkeeping, err)
		}
		switch {
		case attempt == 0:
			first = info.ctime
		case info.ctime != first:
			return nil
		default:
			time.Sleep(time.Millisecond)
		}
	}
	return p.ctx.Err()
}

// copyTree copies the directory of an O_PATH descriptor into dir.
func (p *pass) copyTree(handle, dir int) error {
	var err error
	p.canSettle, err = tracksMappedWrites(handle)
	if err != nil {
		return err
	}
	p.started = time.Now()
	header, err := newHeader(p.bootID, handle)
	if err != nil {
		return err
	}
	if err := p.openIndexes(header); err != nil {
		return fmt.Errorf("open the index: %w", err)
	}
	defer p.oldIndex.close()
	walkErr := p.walk(handle, dir)
	if p.newIndex == nil {
		return walkErr
	}
	// The next pass uses the partial index of a failed one.
	closeErr := p.newIndex.close()
	if walkErr != nil {
		return walkErr
	}
	if closeErr != nil {
		return closeErr
	}
	return os.Rename(p.file(partialIndexName), p.file(indexName))
}

func (p *pass) openIndexes(header indexHeader) error {
	err := mergePartialIndex(p.ctx, p.file(partialIndexName), p.file(indexName), header)
	if err != nil {
		return err
	}
	p.oldIndex, err = openIndex(p.file(indexName), header)
	if err != nil || p.final {
		return err
	}
	// Keeping the maximum lets many small steps of the clock add up.
	header.clockOffset = max(header.clockOffset, p.oldIndex.clockOffset)
	p.newIndex, err = createIndex(p.file(partialIndexName), header)
	if err != nil {
		p.oldIndex.close()
	}
	return err
}

// remember adds the current entry to the new index.
func (p *pass) remember(r record) error {
	if p.newIndex == nil {
		return nil
	}
	size, err := p.newIndex.add(p.key, r)
	if err != nil {
		return err
	}
	return p.meter.take(int64(size))
}
