package disk

import (
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// logFile is raft.db: raft's log and stable store. shrink replaces the file while it is in use.
type logFile struct {
	path    string
	reserve *Reserve

	// writes is held during every write, and during the last phase of a shrink.
	writes   sync.Mutex
	keys     map[string]bool // the keys of the stable store, which cannot list them; guarded by writes
	appended uint64          // the highest index that was stored; guarded by writes
	rewrites int             // counts the writes that changed or removed entries; guarded by writes
	broken   error           // once set, every write fails with it; guarded by writes

	// swap is held for reading during every read, and for writing while shrink replaces bolt.
	swap sync.RWMutex
	bolt *raftboltdb.BoltStore // changed only while both writes and swap are held
}

func read[T any](f *logFile, do func(*raftboltdb.BoltStore) (T, error)) (T, error) {
	f.swap.RLock()
	defer f.swap.RUnlock()
	return do(f.bolt)
}

func (f *logFile) write(do func() error) error {
	f.writes.Lock()
	defer f.writes.Unlock()
	if f.broken != nil {
		return f.broken
	}
	return do()
}

// FirstIndex implements raft.LogStore.
func (f *logFile) FirstIndex() (uint64, error) { return read(f, (*raftboltdb.BoltStore).FirstIndex) }

// LastIndex implements raft.LogStore.
func (f *logFile) LastIndex() (uint64, error) { return read(f, (*raftboltdb.BoltStore).LastIndex) }

// GetLog implements raft.LogStore.
func (f *logFile) GetLog(index uint64, l *raft.Log) error {
	f.swap.RLock()
	defer f.swap.RUnlock()
	return f.bolt.GetLog(index, l)
}

// StoreLog implements raft.LogStore.
func (f *logFile) StoreLog(l *raft.Log) error { return f.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (f *logFile) StoreLogs(logs []*raft.Log) error {
	return f.write(func() error {
		var size int64
		for _, l := range logs {
			size += int64(len(l.Data))
			if l.Index != f.appended+1 {
				f.rewrites++
			}
			f.appended = max(f.appended, l.Index)
		}
		f.reserve.prepare(size)
		return f.bolt.StoreLogs(logs)
	})
}

// DeleteRange implements raft.LogStore.
func (f *logFile) DeleteRange(from, to uint64) error {
	return f.write(func() error {
		f.rewrites++
		f.reserve.prepare(0)
		return f.bolt.DeleteRange(from, to)
	})
}

// Get implements raft.StableStore.
func (f *logFile) Get(key []byte) ([]byte, error) {
	return read(f, func(b *raftboltdb.BoltStore) ([]byte, error) { return b.Get(key) })
}

// GetUint64 implements raft.StableStore.
func (f *logFile) GetUint64(key []byte) (uint64, error) {
	return read(f, func(b *raftboltdb.BoltStore) (uint64, error) { return b.GetUint64(key) })
}

// Set implements raft.StableStore.
func (f *logFile) Set(key, value []byte) error {
	return f.write(func() error {
		f.keys[string(key)] = true
		f.reserve.prepare(0)
		return f.bolt.Set(key, value)
	})
}

// SetUint64 implements raft.StableStore.
func (f *logFile) SetUint64(key []byte, value uint64) error {
	return f.write(func() error {
		f.keys[string(key)] = true
		f.reserve.prepare(0)
		return f.bolt.SetUint64(key, value)
	})
}

func (f *logFile) close() error {
	f.swap.RLock()
	defer f.swap.RUnlock()
	return f.bolt.Close()
}
