package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// shrinkSlack is how many more bytes than the used ones may be free in the log's file.
	shrinkSlack = 32 << 20
	// copyStep bounds one write of the copy, in bytes.
	copyStep = 4 << 20
	// copyPasses bounds how often the copy follows the appended entries before writes have to wait for it.
	copyPasses = 8
	// copySuffix makes the name of the copy.
	copySuffix = ".new"
)

// shrink replaces a mostly free file by a copy of its content, because bbolt never gives space back. Writes wait only
// while the entries of the last moment are copied. The copy gets the file's name when it is complete and synced, so a
// crash or a full disk leaves the old file. If entries are rewritten meanwhile, the next call tries again.
func (f *logFile) shrink(ctx context.Context) error {
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	free, _ := read(f, func(b *raftboltdb.BoltStore) (int64, error) { return int64(b.Stats().FreeAlloc), nil })
	if used := info.Size() - free; free <= used+shrinkSlack {
		return nil
	}
	unused, err := f.replace(ctx)
	if unused != nil {
		err = errors.Join(err, unused.Close())
	}
	if err = errors.Join(err, os.RemoveAll(f.path+copySuffix)); err != nil {
		return fmt.Errorf("shrink %s: %w", f.path, err)
	}
	return nil
}

// replace returns the store that is left over: the old one, or else the copy.
func (f *logFile) replace(ctx context.Context) (unused *raftboltdb.BoltStore, err error) {
	if err := os.RemoveAll(f.path + copySuffix); err != nil { // an earlier copy would pass for the beginning of this one
		return nil, err
	}
	if unused, err = newBolt(f.path + copySuffix); err != nil {
		return nil, err
	}
	var rewrites int
	if err := f.write(func() (err error) {
		rewrites = f.rewrites
		f.appended, err = f.bolt.LastIndex()
		return err
	}); err != nil {
		return unused, err
	}
	for range copyPasses {
		var copied int
		copied, err = f.copyEntries(ctx, unused)
		if err != nil || copied < copyStep {
			break
		}
	}
	failed := err
	err = f.write(func() error {
		if f.rewrites != rewrites {
			return nil
		}
		if failed != nil {
			return failed
		}
		if err := f.finish(ctx, unused); err != nil {
			return err
		}
		f.swap.Lock()
		f.bolt, unused = unused, f.bolt
		f.swap.Unlock()
		f.broken = datadir.Sync(filepath.Dir(f.path)) // else a power cut could bring the old file back, without later writes
		return f.broken
	})
	return unused, err
}

// finish completes the copy and gives it the file's name. The caller holds writes.
func (f *logFile) finish(ctx context.Context, to *raftboltdb.BoltStore) error {
	if _, err := f.copyEntries(ctx, to); err != nil {
		return err
	}
	for key := range f.keys {
		value, err := f.Get([]byte(key))
		if err == nil {
			err = to.Set([]byte(key), value)
		}
		if err != nil {
			return fmt.Errorf("copy %s: %w", key, err)
		}
	}
	return os.Rename(f.path+copySuffix, f.path)
}

// copyEntries copies the entries that the copy lacks, and returns their size.
func (f *logFile) copyEntries(ctx context.Context, to *raftboltdb.BoltStore) (copied int, err error) {
	first, errFirst := f.FirstIndex()
	last, errLast := f.LastIndex()
	have, errHave := to.LastIndex()
	if err := errors.Join(errFirst, errLast, errHave); err != nil {
		return 0, err
	}
	var batch []*raft.Log
	for index, stored := max(first, have+1), 0; index <= last; index++ {
		l := &raft.Log{}
		if err := errors.Join(ctx.Err(), f.GetLog(index, l)); err != nil {
			return copied, fmt.Errorf("copy entry %d: %w", index, err)
		}
		batch = append(batch, l)
		copied = copied + len(l.Data)
		if copied-stored < copyStep && index < last {
			continue
		}
		if err := to.StoreLogs(batch); err != nil {
			return copied, err
		}
		batch = nil
		stored = copied
	}
	return copied, nil
}
