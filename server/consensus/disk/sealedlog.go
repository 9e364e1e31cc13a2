package disk

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/sleep"
)

// sealedLog is a log whose entries are sealed, each for its own place: data and checksum, of every type.
type sealedLog struct {
	raft.LogStore // of sealed entries
	keys          *encryption.Holder
	cluster       string

	// writes is held during every write, so resealing never overwrites an entry that raft has replaced meanwhile. Entries are
	// sealed with the current ring while it is held.
	writes sync.Mutex
	used   usage
}

func newSealedLog(log raft.LogStore, keys *encryption.Holder, cluster string) *sealedLog {
	return &sealedLog{LogStore: log, keys: keys, cluster: cluster, used: usage{last: map[string]uint64{}}}
}

// GetLog implements raft.LogStore. It fails with ErrMissingKey or ErrDamaged.
func (s *sealedLog) GetLog(index uint64, l *raft.Log) error {
	for {
		ring := s.keys.Ring()
		var sealed raft.Log
		if err := s.LogStore.GetLog(index, &sealed); err != nil {
			return err
		}
		err := s.open(ring, &sealed, l)
		if errors.Is(err, ErrMissingKey) && !ring.Equal(s.keys.Ring()) {
			continue // it was sealed anew in between
		}
		return err
	}
}

// StoreLog implements raft.LogStore.
func (s *sealedLog) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (s *sealedLog) StoreLogs(logs []*raft.Log) error {
	s.writes.Lock()
	defer s.writes.Unlock()
	return s.store(s.keys.Ring(), logs)
}

// store seals and writes entries. The caller holds writes.
func (s *sealedLog) store(ring encryption.Ring, logs []*raft.Log) error {
	sealed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		var err error
		if sealed[i], err = s.seal(ring, l); err != nil {
			return err
		}
		s.used.note(ring.Primary(), l.Index)
	}
	return s.LogStore.StoreLogs(sealed)
}

// DeleteRange implements raft.LogStore.
func (s *sealedLog) DeleteRange(from, to uint64) error {
	s.writes.Lock()
	defer s.writes.Unlock()
	if err := s.LogStore.DeleteRange(from, to); err != nil {
		return err
	}
	first, last, err := s.bounds()
	if err == nil {
		s.used.cut(first, last)
	}
	return err
}

// bounds returns the first and the last index; last is less than first if the log is empty.
func (s *sealedLog) bounds() (first, last uint64, err error) {
	if first, err = s.FirstIndex(); err != nil {
		return 0, 0, err
	}
	if last, err = s.LastIndex(); err != nil {
		return 0, 0, err
	}
	return max(first, 1), last, nil
}

// place encodes an entry's type, index, term and cluster. The only field of variable length comes last, so the encoding is
// unambiguous.
func (s *sealedLog) place(l *raft.Log) []byte {
	place := append([]byte("holt log entry"), byte(l.Type))
	place = binary.BigEndian.AppendUint64(place, l.Index)
	place = binary.BigEndian.AppendUint64(place, l.Term)
	return append(place, s.cluster...)
}

// seal leaves l as it is: raft goes on to use it.
func (s *sealedLog) seal(ring encryption.Ring, l *raft.Log) (*raft.Log, error) {
	plain := make([]byte, 0, binary.MaxVarintLen32+len(l.Extensions)+len(l.Data))
	plain = binary.AppendUvarint(plain, uint64(len(l.Extensions)))
	plain = append(append(plain, l.Extensions...), l.Data...)
	data, err := ring.Seal(plain, s.place(l))
	if err != nil {
		return nil, fmt.Errorf("seal entry %d: %w", l.Index, err)
	}
	out := *l
	out.Data = data
	out.Extensions = nil
	return &out, nil
}

// open is the reverse of seal.
func (s *sealedLog) open(ring encryption.Ring, sealed, l *raft.Log) error {
	plain, err := ring.Open(sealed.Data, s.place(sealed))
	if err != nil {
		return fmt.Errorf("entry %d: %w", sealed.Index, asDamage(err))
	}
	size, n := binary.Uvarint(plain)
	if n <= 0 || size > uint64(len(plain)-n) {
		return fmt.Errorf("entry %d: %w: its parts cannot be told apart", sealed.Index, ErrDamaged)
	}
	*l = *sealed
	l.Extensions = plain[n : n+int(size) : n+int(size)]
	l.Data = plain[n+int(size):]
	if id, err := encryption.KeyID(sealed.Data); err == nil && id != ring.Primary() {
		s.used.note(id, l.Index)
	}
	return nil
}

const (
	// resealEntries and resealBytes bound one batch of resealing, during which raft cannot write.
	resealEntries = 64
	resealBytes   = 256 << 10
)

// reseal seals every entry with the primary key that is not. A crash in between leaves entries of both keys. After each
// batch it pauses for as long as that took, so that raft's writes come first.
func (s *sealedLog) reseal(ctx context.Context) error {
	primary := s.keys.Ring().Primary()
	next := uint64(0)
	for {
		begun := time.Now()
		after, err := s.resealBatch(primary, next)
		if err != nil || after == 0 {
			return err
		}
		next = after
		if !sleep.For(ctx, time.Since(begun)) {
			return context.Cause(ctx)
		}
	}
}

// resealBatch goes on at an index and returns the next one; 0 at the end. It begins anew if the primary key has changed.
func (s *sealedLog) resealBatch(primary string, from uint64) (uint64, error) {
	s.writes.Lock()
	defer s.writes.Unlock()
	ring := s.keys.Ring()
	if ring.Primary() != primary {
		return 0, errAgain
	}
	first, last, err := s.bounds()
	if err != nil {
		return 0, err
	}
	var batch []*raft.Log
	from = max(from, first)
	for size := 0; from <= last && len(batch) < resealEntries && size < resealBytes; from++ {
		var sealed, l raft.Log
		if err := s.LogStore.GetLog(from, &sealed); err != nil {
			return 0, err
		}
		if id, err := encryption.KeyID(sealed.Data); err == nil && id == primary {
			continue
		}
		if err := s.open(ring, &sealed, &l); err != nil {
			return 0, err
		}
		batch = append(batch, &l)
		size = size + len(l.Data)
	}
	if len(batch) > 0 {
		if err := s.store(ring, batch); err != nil {
			return 0, err
		}
	}
	if from <= last {
		return from, nil
	}
	s.used.only(primary) // nothing has been written with another since this began
	return 0, nil
}

// errAgain says that a reseal has to begin anew: the primary key has changed, or raft was quicker.
var errAgain = errors.New("the keys or the snapshots have changed meanwhile")

// usage has an upper bound for the last log index that uses each key. It covers the entries that Verify has read, and all
// writes.
type usage struct {
	mu   sync.Mutex
	last map[string]uint64 // by key ID; guarded by mu
}

func (u *usage) note(id string, index uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.last[id] = max(u.last[id], index)
}

// cut says that only the entries from first to last are left.
func (u *usage) cut(first, last uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for id, index := range u.last {
		u.last[id] = min(index, last)
		if u.last[id] < first {
			delete(u.last, id)
		}
	}
}

func (u *usage) only(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for other := range u.last {
		if other != id {
			delete(u.last, other)
		}
	}
}

func (u *usage) ids() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	ids := make([]string, 0, len(u.last))
	for id := range u.last {
		ids = append(ids, id)
	}
	return ids
}
