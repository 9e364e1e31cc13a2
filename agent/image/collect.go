package image

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// Prune removes every image that is not mounted, along with the layers that no other image uses, and returns the number of
// bytes freed. Like the kubelet, it keeps pinned images. It also keeps images that were pulled or looked up within
// Options.MinAge, because a container is about to start from them. The least recently used images go first, so a canceled
// Prune has already done the most useful work.
func (s *Store) Prune(ctx context.Context) (freed int64, err error) {
	return s.free(ctx, math.MaxInt64)
}

// Collect removes images like Prune, but only if disk usage has reached Options.HighPercent, and only until it is down to
// Options.LowPercent. It returns ErrDiskFull if it cannot free that much. A HighPercent of 100 disables it.
func (s *Store) Collect(ctx context.Context) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(string(s.dir), &disk); err != nil {
		return fmt.Errorf("image store: %w", err)
	}
	capacity := int64(disk.Blocks) * disk.Bsize
	available := int64(disk.Bavail) * disk.Bsize
	if capacity <= 0 {
		return nil // a file system without a size of its own
	}
	used := 100 - int(float64(available)/float64(capacity)*100)
	if used < s.opts.HighPercent || s.opts.HighPercent >= 100 {
		return nil
	}
	bytesToFree := int64(float64(capacity)*float64(100-s.opts.LowPercent)/100) - available
	s.log.Info("the disk is filling up; removing unused images", "usedPercent", used, "bytes", bytesToFree)
	freed, err := s.free(ctx, bytesToFree)
	if err == nil && freed < bytesToFree {
		err = fmt.Errorf("%w: usage is %d%%; needed to free %d bytes, but removing unused images freed only %d", ErrDiskFull, used, bytesToFree, freed)
	}
	return err
}

// free removes unused images until it has freed bytesToFree. It starts with the layers that failed pulls left behind for
// their next attempt. With an error, freed is an estimate that includes layers that could
// not be deleted.
func (s *Store) free(ctx context.Context, bytesToFree int64) (freed int64, err error) {
	freed, err = s.catalog.sweep()
	if err != nil {
		return freed, fmt.Errorf("remove unused images: %w", err)
	}
	for freed < bytesToFree {
		if err := ctx.Err(); err != nil {
			return freed, err
		}
		// If dropIdle cannot delete a record, it logs that and finds nothing, so the loop stops without an error.
		id, unused, found := s.catalog.dropIdle(time.Now().Add(-s.opts.MinAge))
		if !found {
			break
		}
		failpoint.Here(failpoint.LayersUnlinked)
		s.log.Info("unused image removed", "image", id)
		size, err := deleteLayers(unused)
		freed += size
		if err != nil {
			return freed, fmt.Errorf("remove unused images: %w", err)
		}
	}
	return freed, nil
}

// sweep deletes the layers that neither an image nor work in progress needs.
func (c *catalog) sweep() (freed int64, err error) {
	c.mu.Lock()
	unused := c.unlinkUnused()
	c.mu.Unlock()
	return deleteLayers(unused)
}

// deleteLayers tries every layer even if one fails, and returns all errors. freed includes the layers that failed.
func deleteLayers(unused []removedLayer) (freed int64, err error) {
	for _, d := range unused {
		err = errors.Join(err, os.RemoveAll(d.dir))
		freed += d.size
	}
	return freed, err
}

// dropIdle drops the least recently used image that is not pinned or mounted, and has not been added or requested since
// before. It returns the layers that the caller must delete. found is false if there is no such image, or if its record
// cannot be deleted, which is logged. unlinkUnused logs and leaves out a layer that it cannot move.
func (c *catalog) dropIdle(before time.Time) (id string, unused []removedLayer, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var oldest *record
	for _, r := range c.records {
		if r.Pinned || r.Added.After(before) || r.lastRequested.After(before) || c.mounted(r.ID) > 0 {
			continue
		}
		if oldest == nil || r.used.Before(oldest.used) {
			oldest = r
		}
	}
	if oldest == nil {
		return "", nil, false
	}
	if err := c.drop(oldest); err != nil {
		c.log.Warn("cannot remove an unused image", "image", oldest.ID, "error", err)
		return "", nil, false
	}
	return oldest.ID, c.unlinkUnused(), true
}
