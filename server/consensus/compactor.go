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
	// Snapshot is how much log makes a snapshot worthwhile. A large state waits for half of its own size. Default 16 MiB.
	Snapshot int64
	// Trailing bounds the entries that stay in the log before the newest snapshot. Default 20 MiB.
	Trailing int64
	// Message bounds a message of several entries. Default 512 KiB.
	Message int64
}

func (b Bytes) withDefaults() Bytes {
	return Bytes{Snapshot: cmp.Or(b.Snapshot, 16<<20), Trailing: cmp.Or(b.Trailing, 20<<20), Message: cmp.Or(b.Message, 512<<10)}
}

// cutStep bounds the bytes that one write removes from the log, so that the write ends within the disk's deadline.
const cutStep = 64 << 20

// compactor bounds the data folder in bytes. It takes snapshots, cuts the log, and shrinks the log's file. The library
// also takes snapshots, by the number of entries, but it never cuts the log.
type compactor struct {
	cfg     Config
	store   *fsm.Store
	storage disk.Storage
	log     *sizedLog
	trans   *transport
	raft    *raft.Raft
	grown   <-chan struct{} // from the machine
	found   uint64          // the log's last index at the start
}

// loop compacts at once, whenever the applied log has grown, and every SnapshotInterval. After a failure it waits for
// the interval, because each attempt may fill the disk.
func (c *compactor) loop(ctx context.Context) {
	tick := time.NewTicker(c.cfg.SnapshotInterval)
	defer tick.Stop()
	for {
		grown := c.grown
		if err := c.round(ctx); err != nil && ctx.Err() == nil {
			c.cfg.Log.Warn("cannot compact the log; check the free space of the data folder", "folder", c.cfg.DataDir, "error", err)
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

// round cuts and shrinks also if the snapshot fails, since that may free the space for the next attempt.
func (c *compactor) round(ctx context.Context) error {
	due, err := c.due()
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

// due tells whether a snapshot would free enough space: of the log, or of older snapshots of a much larger state.
func (c *compactor) due() (bool, error) {
	view := c.store.View()
	if view.Index() == 0 || c.replays(view) || seededbugs.On(seededbugs.SnapshotByCountOnly) {
		return false, nil
	}
	newest, largest, err := c.snapshotSizes()
	if err != nil {
		return false, err
	}
	state, complete := view.EncodedBytes()
	if complete && largest > c.cfg.Bytes.Snapshot+2*state {
		return true, nil
	}
	return c.log.bytes(c.snapshotIndex(), view.Index()) >= max(c.cfg.Bytes.Snapshot, state/2, newest/2), nil
}

// replays tells whether the log of an earlier process is still being applied. One snapshot at its end is enough.
func (c *compactor) replays(view fsm.View) bool {
	return view.Index() < c.found && c.log.bytes(view.Index(), c.found) > c.cfg.Bytes.Snapshot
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

// cut removes the entries that the newest snapshot holds and that no follower is about to need.
func (c *compactor) cut(ctx context.Context) error {
	keep, err := c.oldestKept()
	for err == nil && ctx.Err() == nil {
		var first uint64
		first, err = c.log.FirstIndex()
		if err != nil || first == 0 || first >= keep {
			break
		}
		end := search(first+1, keep, func(i uint64) bool { return c.log.bytes(first, i) > cutStep })
		err = c.log.DeleteRange(first, end-1)
	}
	if err != nil {
		return fmt.Errorf("cut the log: %w", err)
	}
	return nil
}

// oldestKept returns the index at which the log must begin. The snapshot's last entry always stays.
//
// The entries for a follower that is catching up stay too, or the follower would need one snapshot after the other.
// A follower that needs more than twice the state's size is slower than the writes, and loses that protection.
func (c *compactor) oldestKept() (uint64, error) {
	snapshot := c.snapshotIndex()
	byCount := snapshot - min(snapshot, c.cfg.SnapshotTrailing-1)
	keep := search(byCount, snapshot, func(i uint64) bool { return c.log.bytes(i, snapshot) <= c.cfg.Bytes.Trailing })
	needed := c.trans.needed(c.raft.State() == raft.Leader)
	if len(needed) == 0 {
		return keep, nil
	}
	newest, _, err := c.snapshotSizes()
	state, _ := c.store.View().EncodedBytes()
	for _, index := range needed {
		if c.log.bytes(index, snapshot) <= 4*c.cfg.Bytes.Trailing+2*max(state, newest) {
			keep = min(keep, index)
		}
	}
	return keep, err
}

// search returns the first index from low on for which found is true, or high.
func search(low, high uint64, found func(uint64) bool) uint64 {
	return low + uint64(sort.Search(int(high-low), func(i int) bool { return found(low + uint64(i)) }))
}
