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

// Prune removes every image that no mount uses, and the layers that only those had, and tells how many bytes that
// freed. As with the kubelet, pinned images stay, and so does what was pulled or asked for less than Options.MinAge
// ago: a container is about to start from it. Those that were not used for longest go first, so a Prune that ctx ends
// has done the best part.
func (s *Store) Prune(ctx context.Context) (freed int64, err error) {
	return s.free(ctx, math.MaxInt64)
}

// Collect removes images as Prune does, if the disk is fuller than Options.HighPercent, and only until it is down to
// Options.LowPercent. A HighPercent of 100 switches it off. The error is ErrDiskFull if that cannot be reached.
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
	want := int64(float64(capacity)*float64(100-s.opts.LowPercent)/100) - available
	s.log.Info("the disk is getting full: removing unused images", "usedPercent", used, "bytes", want)
	freed, err := s.free(ctx, want)
	if err == nil && freed < want {
		err = fmt.Errorf("%w: %d %% are used, and of the %d bytes to free unused images had %d", ErrDiskFull, used, want, freed)
	}
	return err
}

// free removes unused images until they had so many bytes, beginning with layers that a failed pull left for its next
// attempt.
func (s *Store) free(ctx context.Context, want int64) (freed int64, err error) {
	freed, err = s.catalog.sweep()
	for freed < want && err == nil {
		if err := ctx.Err(); err != nil {
			return freed, err
		}
		id, left, more := s.catalog.dropIdle(time.Now().Add(-s.opts.MinAge))
		if !more {
			break
		}
		failpoint.Here(failpoint.LayersUnlinked)
		size, gone := remove(left)
		freed = freed + size
		err = errors.Join(err, gone)
		s.log.Info("unused image removed", "image", id)
	}
	if err != nil {
		err = fmt.Errorf("remove unused images: %w", err)
	}
	return freed, err
}

// sweep deletes the layers that neither an image nor work in progress needs.
func (c *catalog) sweep() (freed int64, err error) {
	c.mu.Lock()
	left := c.unlinkUnused()
	c.mu.Unlock()
	return remove(left)
}

func remove(left []removedLayer) (freed int64, err error) {
	for _, d := range left {
		err = errors.Join(err, os.RemoveAll(d.dir))
		freed += d.size
	}
	return freed, err
}

// dropIdle drops the unused image whose last use is longest ago, of those that are older than a time. It gives what is
// left to delete, and false if there is no such image.
func (c *catalog) dropIdle(before time.Time) (id string, left []removedLayer, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var idlest *record
	for _, r := range c.records {
		if r.Pinned || r.Added.After(before) || r.asked.After(before) || c.mounted(r.ID) > 0 {
			continue
		}
		if idlest == nil || r.used.Before(idlest.used) {
			idlest = r
		}
	}
	if idlest == nil {
		return "", nil, false
	}
	if err := c.drop(idlest); err != nil {
		c.log.Warn("an unused image cannot be removed", "image", idlest.ID, "error", err)
		return "", nil, false
	}
	return idlest.ID, c.unlinkUnused(), true
}
