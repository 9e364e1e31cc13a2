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
	// shrinkSlack is how far the free bytes in the log's file may exceed the used bytes before the file is shrunk.
	shrinkSlack = 32 << 20
	// copyStep bounds one write of the copy, in bytes.
	copyStep = 4 << 20
	// copyPasses limits how often the copy tries to catch up with new entries before it blocks writes to finish.
	copyPasses = 8
	// copySuffix is appended to the file's name to form the name of the copy.
	copySuffix = ".new"
)

// shrink replaces a mostly empty file with a copy of its content, because bbolt never gives space back. Writes are blocked
// only while the newest entries are copied. The copy is renamed over the file once it is complete and synced, so a crash or
// a full disk leaves the old file in place. If entries are changed or deleted during the copy, shrink gives up without an
// error, and the next call tries again.
func (f *logFile) shrink(ctx context.Context) error {
	if f.reserve.isFull() {
		return nil // there is no room for a copy, and the log needs the file's free pages
	}
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	// read only returns the error of its callback, which cannot fail.
	free, _ := read(f, func(b *raftboltdb.BoltStore) (int64, error) { return int64(b.Stats().FreeAlloc), nil })
	used := info.Size() - free
	if free <= used+shrinkSlack {
		return nil
	}

	unused, replaceErr := f.replace(ctx)
	// Clean up whether or not the file was replaced.
	var closeErr error
	if unused != nil {
		closeErr = unused.Close()
	}
	removeErr := os.RemoveAll(f.path + copySuffix)
	if err := errors.Join(replaceErr, closeErr, removeErr); err != nil {
		return fmt.Errorf("shrink %s: %w", f.path, err)
	}
	return nil
}

// replace copies the file and switches to the copy. It returns the store that the caller must close: the old store if the
// switch happened, the copy if it did not, or nil if the copy could not be created. That also applies if it returns an
// error.
func (f *logFile) replace(ctx context.Context) (unused *raftboltdb.BoltStore, err error) {
	// A copy left over from an earlier attempt would be mistaken for the beginning of this one.
	if err := os.RemoveAll(f.path + copySuffix); err != nil {
		return nil, err
	}
	replacement, err := newBolt(f.path + copySuffix)
	if err != nil {
		return nil, err
	}

	var rewritesAtStart int
	err = f.write(func() (err error) {
		rewritesAtStart = f.rewrites
		f.appended, err = f.bolt.LastIndex()
		return err
	})
	if err != nil {
		return replacement, err
	}

	// Copy most entries while writes continue.
	// An error ends this phase, and is checked below once writes are blocked.
	var copyErr error
	for range copyPasses {
		var copied int
		copied, copyErr = f.copyEntries(ctx, replacement)
		if copyErr != nil || copied < copyStep {
			break
		}
	}

	// Block writes, copy the rest, and switch.
	unused = replacement
	err = f.write(func() error {
		// If entries were changed or deleted, the copy is outdated. That may also have caused copyErr, so it is not reported.
		if f.rewrites != rewritesAtStart {
			return nil
		}
		if copyErr != nil {
			return copyErr
		}
		if err := f.finish(ctx, replacement); err != nil {
			return err
		}
		f.swap.Lock()
		unused = f.bolt
		f.bolt = replacement
		f.swap.Unlock()
		// Until the rename is synced, a power cut could bring back the old file, without any later writes. So if the sync
		// fails, all later writes must fail too.
		f.broken = datadir.Sync(filepath.Dir(f.path))
		return f.broken
	})
	return unused, err
}

// finish copies the remaining entries and the stable store, and renames the copy over the file. The caller holds writes.
func (f *logFile) finish(ctx context.Context, to *raftboltdb.BoltStore) error {
	if _, err := f.copyEntries(ctx, to); err != nil {
		return err
	}
	for key := range f.keys {
		value, err := f.Get([]byte(key))
		if err != nil {
			return fmt.Errorf("read %s: %w", key, err)
		}
		if err := to.Set([]byte(key), value); err != nil {
			return fmt.Errorf("copy %s: %w", key, err)
		}
	}
	// The copy needs its reserve before the old file's space is given back, because another process may take that space.
	blocks, err := f.reserve.preallocateIn(f.path + copySuffix)
	if err != nil {
		return fmt.Errorf("reserve space in the copy: %w", err)
	}
	if err := os.Rename(f.path+copySuffix, f.path); err != nil {
		return err
	}
	f.reserve.blocks = blocks
	return nil
}

// copyEntries copies the entries that the copy lacks, and returns their size. After an error the copy may have some of them.
func (f *logFile) copyEntries(ctx context.Context, to *raftboltdb.BoltStore) (copied int, err error) {
	first, err := f.FirstIndex()
	if err != nil {
		return 0, err
	}
	last, err := f.LastIndex()
	if err != nil {
		return 0, err
	}
	lastCopied, err := to.LastIndex()
	if err != nil {
		return 0, err
	}

	var batch []*raft.Log
	batchSize := 0
	for index := max(first, lastCopied+1); index <= last; index++ {
		if err := ctx.Err(); err != nil {
			return copied, fmt.Errorf("copy entry %d: %w", index, err)
		}
		l := &raft.Log{}
		if err := f.GetLog(index, l); err != nil {
			return copied, fmt.Errorf("copy entry %d: %w", index, err)
		}
		batch = append(batch, l)
		batchSize += len(l.Data)
		copied += len(l.Data)
		if batchSize < copyStep && index < last {
			continue
		}
		if err := to.StoreLogs(batch); err != nil {
			return copied, err
		}
		batch = nil
		batchSize = 0
	}
	return copied, nil
}
