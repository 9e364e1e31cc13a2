package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit/seededbugs"
	"github.com/holt-project/holt/server/consensus/disk"
)

// Bytes bounds the log and the messages, in bytes. Zero values stand for the defaults.
type Bytes struct {
	// Snapshot is how much new log triggers a snapshot. For a large state the threshold is half of the state's size
	// instead. Default 16 MiB.
	Snapshot int64
	// Trailing bounds the entries that stay in the log before the newest snapshot. Default 20 MiB.
	Trailing int64
	// Message bounds a message of several entries. Default 512 KiB.
	Message int64
}

func (b Bytes) withDefaults() Bytes {
	return Bytes{
		Snapshot: cmp.Or(b.Snapshot, 16<<20),
		Trailing: cmp.Or(b.Trailing, 20<<20),
		Message:  cmp.Or(b.Message, 512<<10),
	}
}

// cutStep limits the bytes that one write removes from the log, so that the write finishes within the disk's deadline.
const cutStep = 64 << 20

// compactor limits the size of the data directory. It takes snapshots, deletes old entries from the log ("cuts" it), and
// shrinks the log's file. The library also takes snapshots, based on the number of entries, but it never cuts the log.
type compactor struct {
	cfg              Config
	store            *fsm.Store
	storage          disk.Storage
	log              *sizedLog
	trans            *transport
	raft             *raft.Raft
	grown            <-chan struct{} // signaled by the machine when the applied log has grown
	lastIndexAtStart uint64
}

// loop compacts at once, whenever the applied log has grown, and every SnapshotInterval. After a failure it waits for
// the interval, because each attempt may fill the disk.
func (c *compactor) loop(ctx context.Context) {
	tick := time.NewTicker(c.cfg.SnapshotInterval)
	defer tick.Stop()
	for {
		grown := c.grown
		if err := c.round(ctx); err != nil && ctx.Err() == nil {
			c.cfg.Log.Warn("cannot compact the log; check the free space in the data directory", "dir", c.cfg.DataDir, "error", err)
			grown = nil
		}
		select {
		case <-grown:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// round takes a snapshot if one is due, cuts the log and shrinks its file. Each step runs even if an earlier one failed,
// because cutting and shrinking may free the space that the next attempt needs.
func (c *compactor) round(ctx context.Context) error {
	// If snapshotDue fails, due is false, and its error is returned with those of the later steps.
	due, err := c.snapshotDue()
	if due {
		err = c.raft.Snapshot().Error()
		if errors.Is(err, raft.ErrNothingNewToSnapshot) {
			err = nil // no entry was applied since the start
		}
	}
	err = errors.Join(err, c.cut(ctx))
	if c.storage.Shrink != nil {
		err = errors.Join(err, c.storage.Shrink(ctx))
	}
	return err
}

// snapshotDue reports whether a snapshot would free enough space, either in the log or by replacing older snapshots of a
// much larger state.
func (c *compactor) snapshotDue() (bool, error) {
	view := c.store.View()
	if view.Index() == 0 || c.isReplaying(view) || seededbugs.On(seededbugs.SnapshotByCountOnly) {
		return false, nil
	}
	newest, largest, err := c.snapshotSizes()
	if err != nil {
		return false, err
	}
	stateSize, complete := view.EncodedBytes()
	stateHasShrunk := complete && largest > c.cfg.Bytes.Snapshot+2*stateSize
	if stateHasShrunk {
		return true, nil
	}
	sinceSnapshot := c.log.bytes(c.snapshotIndex(), view.Index())
	threshold := max(c.cfg.Bytes.Snapshot, stateSize/2, newest/2)
	return sinceSnapshot >= threshold, nil
}

// isReplaying reports whether much of the log that an earlier process wrote has yet to be applied. One snapshot at the end
// of the replay is enough.
func (c *compactor) isReplaying(view fsm.View) bool {
	return view.Index() < c.lastIndexAtStart && c.log.bytes(view.Index(), c.lastIndexAtStart) > c.cfg.Bytes.Snapshot
}

func (c *compactor) snapshotSizes() (newest, largest int64, err error) {
	kept, err := c.storage.Snapshots.List()
	if err != nil || len(kept) == 0 {
		return 0, 0, err
	}
	for _, s := range kept {
		largest = max(largest, s.Size)
	}
	return kept[0].Size, largest, nil
}

// snapshotIndex is the last entry of the newest snapshot that raft has taken or installed.
func (c *compactor) snapshotIndex() uint64 {
	if seededbugs.On(seededbugs.CutBeyondSnapshot) {
		return c.store.View().Index()
	}
	index, _ := strconv.ParseUint(c.raft.Stats()["last_snapshot_index"], 10, 64) // 0 cuts nothing
	return index
}

// cut removes the entries that the newest snapshot holds and that no follower is about to need. If ctx ends, it stops early
// and returns nil. Whatever is left is removed by a later call.
func (c *compactor) cut(ctx context.Context) error {
	keep, err := c.oldestKept()
	if err != nil {
		return fmt.Errorf("find the oldest log entry to keep: %w", err)
	}
	for ctx.Err() == nil {
		first, err := c.log.FirstIndex()
		if err != nil {
			return fmt.Errorf("read the log's first index: %w", err)
		}
		if first == 0 || first >= keep {
			return nil
		}
		end := search(first+1, keep, func(i uint64) bool { return c.log.bytes(first, i) > cutStep })
		if err := c.log.DeleteRange(first, end-1); err != nil {
			return fmt.Errorf("delete old log entries: %w", err)
		}
	}
	return nil
}

// oldestKept returns the index at which the log must begin. The snapshot's last entry always stays.
//
// The entries for a follower that is catching up stay too, or the follower would need one snapshot after another. A follower
// loses that protection if it is so far behind that it must be slower than the cluster's writes.
func (c *compactor) oldestKept() (uint64, error) {
	snapshot := c.snapshotIndex()
	byCount := snapshot - min(snapshot, c.cfg.SnapshotTrailing-1)
	keep := search(byCount, snapshot, func(i uint64) bool { return c.log.bytes(i, snapshot) <= c.cfg.Bytes.Trailing })
	needed := c.trans.neededIndexes(c.raft.State() == raft.Leader)
	if len(needed) == 0 {
		return keep, nil
	}

	snapshotSize, _, err := c.snapshotSizes()
	if err != nil {
		return 0, err
	}
	stateSize, _ := c.store.View().EncodedBytes() // an incomplete size only lowers the limit
	maxBacklog := 4*c.cfg.Bytes.Trailing + 2*max(stateSize, snapshotSize)
	for _, index := range needed {
		if c.log.bytes(index, snapshot) <= maxBacklog {
			keep = min(keep, index)
		}
	}
	return keep, nil
}

// search returns the first index from low on for which found is true, or high.
func search(low, high uint64, found func(uint64) bool) uint64 {
	return low + uint64(sort.Search(int(high-low), func(i int) bool { return found(low + uint64(i)) }))
}
