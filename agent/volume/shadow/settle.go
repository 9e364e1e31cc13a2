package shadow

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

const (
	// defaultSettleTime is how old a ctime must be to count as settled. It covers the kernel's tick of at most 10 ms, and the
	// delay between the ctime and the data of a direct write or a page fault.
	defaultSettleTime = time.Second
	// slowFlush is a duration that a flush only reaches if it waits for the disk.
	slowFlush = 30 * time.Microsecond
	// slowFlushLimit is how many small files are flushed one at a time before the whole file system is.
	slowFlushLimit = 500
)

// tracksMappedWrites reports whether a file system is known to write-protect the pages that it writes back, and to update
// the ctime at the next write fault.
func tracksMappedWrites(fd int) (bool, error) {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(fd, &fs); err != nil {
		return false, fmt.Errorf("find the type of the file system: %w", err)
	}
	switch uint32(fs.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC:
		return true, nil
	}
	return false, nil
}

// isSettled reports whether every change from now on will give a file another ctime, provided that its pages are flushed.
// Call it before reading the file. A file that has grown old during the read may have changed in the tick of its ctime.
func (p *pass) isSettled(info fileInfo) bool {
	if p.final || !p.canSettle || info.attributes&unix.STATX_ATTR_DAX != 0 {
		return false
	}
	minAge := p.settleTime
	if info.ctime%int64(time.Second) == 0 {
		minAge += time.Second // ext4 with small inodes stores whole seconds
	}
	// This ignores steps of the wall clock during the pass. The next pass notices them through the index's header.
	now := p.started.Add(time.Since(p.started))
	return info.ctime < now.Add(-minAge).UnixNano()
}

// clockOffset returns the wall clock's lead over the time since boot. It changes only when the wall clock is set.
func clockOffset() (int64, error) {
	for {
		start := time.Now()
		var sinceBoot unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &sinceBoot); err != nil {
			return 0, fmt.Errorf("read the clock: %w", err)
		}
		// Try again if the thread was interrupted between the two clocks.
		if time.Since(start) < clockTolerance/2 {
			return start.UnixNano() - sinceBoot.Nano(), nil
		}
	}
}

// awaitWrites waits for a buffered write that is in progress. Such a write sets the ctime first, and may then take any time
// to copy its data. It holds the inode's lock, which ext4 and Btrfs also take for SEEK_DATA, and XFS for a read.
func awaitWrites(fd int) error {
	if _, err := unix.Seek(fd, 0, unix.SEEK_DATA); err != nil && err != unix.ENXIO {
		return fmt.Errorf("seek: %w", err)
	}
	var first [1]byte
	_, err := readAt(fd, first[:], 0)
	return err
}

// flush writes back a part of a source file, which write-protects those pages in every mapping. Unlike fsync, it neither
// commits the journal nor empties the disk's cache, and it costs almost nothing for clean pages.
func (p *pass) flush(f *filePair, part span) error {
	start := time.Now()
	// With fewer flags, the kernel may skip pages.
	if err := unix.SyncFileRange(f.source, part.start, part.size(), unix.SYNC_FILE_RANGE_WRITE_AND_WAIT); err != nil {
		return fmt.Errorf("flush: %w", err)
	}
	if f.size > smallFile || time.Since(start) < slowFlush || p.slowFlushes.Add(1) != slowFlushLimit {
		return nil
	}
	// This only makes the remaining flushes fast, so its errors do not matter. It may outlive a canceled pass, and
	// therefore needs its own descriptor.
	fd, err := unix.FcntlInt(uintptr(f.source), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	return mounts.Do(p.ctx, func() error {
		defer unix.Close(fd)
		_ = unix.Syncfs(fd)
		return nil
	})
}
