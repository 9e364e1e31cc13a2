package consensus

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

const (
	// cachedEntries and cachedBytes bound the latest entries that stay in memory, for followers that are just behind.
	cachedEntries = 64
	cachedBytes   = 8 << 20
	// entryOverhead is what an entry takes beyond its command, on disk and on the wire.
	entryOverhead = 128
)

func entrySize(l *raft.Log) int64 { return entryOverhead + int64(len(l.Data)) }

// sizedLog wraps raft's log store. It knows the size of each entry, and keeps the latest entries in memory.
type sizedLog struct {
	raft.LogStore

	mu    sync.RWMutex
	first uint64      // the index of sizes[0]; guarded by mu, like the rest
	sizes []span      // of consecutive entries
	cache []*raft.Log // the last entries of sizes
}

// span is an entry's byte range within all the bytes that have been appended.
type span struct{ from, to int64 }

// GetLog implements raft.LogStore.
func (s *sizedLog) GetLog(index uint64, l *raft.Log) error {
	if cached := s.cached(index); cached != nil {
		*l = *cached
		return nil
	}
	return s.LogStore.GetLog(index, l)
}

func (s *sizedLog) cached(index uint64) *raft.Log {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.cache) == 0 || index < s.cache[0].Index || index-s.cache[0].Index >= uint64(len(s.cache)) {
		return nil
	}
	return s.cache[index-s.cache[0].Index]
}

// StoreLog implements raft.LogStore.
func (s *sizedLog) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (s *sizedLog) StoreLogs(logs []*raft.Log) error {
	if err := s.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	for _, l := range logs {
		s.note(l)
	}
	return nil
}

// note records the log's new last entry, which must not be changed afterwards.
func (s *sizedLog) note(l *raft.Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keep(s.first, l.Index)
	nextIndex := s.first + uint64(len(s.sizes))
	if l.Index != nextIndex { // the log continues after a snapshot
		s.first = l.Index
		s.sizes = nil
		s.cache = nil
	}
	from := s.offset(l.Index)
	s.sizes = append(s.sizes, span{from, from + entrySize(l)})
	s.cache = append(s.cache, l)

	// Trim the cache, but always keep the new entry.
	for len(s.cache) > 1 {
		size := s.offset(l.Index+1) - s.offset(s.cache[0].Index)
		if len(s.cache) <= cachedEntries && size <= cachedBytes {
			break
		}
		s.cache = slices.Delete(s.cache, 0, 1)
	}
}

// DeleteRange implements raft.LogStore. The range must be a prefix or a suffix of the log.
func (s *sizedLog) DeleteRange(from, to uint64) error {
	s.mu.Lock()
	if from <= s.first {
		s.keep(to+1, s.first+uint64(len(s.sizes)))
	} else {
		s.keep(s.first, from)
	}
	s.mu.Unlock()
	return s.LogStore.DeleteRange(from, to)
}

// keep forgets the entries before from, and the entries from end on. The caller holds mu.
func (s *sizedLog) keep(from, end uint64) {
	low := s.position(from)
	high := s.position(end)
	if high-low == len(s.sizes) {
		return
	}
	s.first += uint64(low)
	s.sizes = s.sizes[low:max(low, high)]
	s.cache = slices.DeleteFunc(s.cache, func(l *raft.Log) bool { return l.Index < from || l.Index >= end })
}

// position counts the entries before index. The caller holds mu.
func (s *sizedLog) position(index uint64) int {
	if index < s.first {
		return 0
	}
	return int(min(index-s.first, uint64(len(s.sizes))))
}

// offset is where the entry at index begins. The caller holds mu.
func (s *sizedLog) offset(index uint64) int64 {
	at := s.position(index)
	switch {
	case at < len(s.sizes):
		return s.sizes[at].from
	case at > 0:
		return s.sizes[at-1].to
	}
	return 0
}

// bytes returns the total size of the entries from after+1 up to and including last.
func (s *sizedLog) bytes(after, last uint64) int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.offset(last+1) - s.offset(after+1)
}
