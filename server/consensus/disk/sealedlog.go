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

// sealedLog is a log that encrypts the data and checksum of every entry, whatever its type. Each entry is bound to its
// position, so it cannot be moved.
type sealedLog struct {
	raft.LogStore // of sealed entries
	keys          *encryption.Holder
	cluster       string

	// writes is held during every write, so resealing never overwrites an entry that raft has replaced meanwhile. Entries are
	// sealed with the current ring while it is held.
	writes sync.Mutex
	used   keyUsage
}

func newSealedLog(log raft.LogStore, keys *encryption.Holder, cluster string) *sealedLog {
	return &sealedLog{LogStore: log, keys: keys, cluster: cluster, used: keyUsage{last: map[string]uint64{}}}
}

// GetLog implements raft.LogStore. It fails with ErrMissingKey or ErrDamaged if it cannot decrypt the entry. The underlying
// store's errors, such as raft.ErrLogNotFound, are returned unchanged.
func (s *sealedLog) GetLog(index uint64, l *raft.Log) error {
	for {
		ring := s.keys.Ring()
		var sealed raft.Log
		if err := s.LogStore.GetLog(index, &sealed); err != nil {
			return err
		}
		err := s.open(ring, &sealed, l)
		if errors.Is(err, ErrMissingKey) && !ring.Equal(s.keys.Ring()) {
			continue // the ring was replaced in the meantime, and the entry may use a key of the new ring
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
		entry, err := s.seal(ring, l)
		if err != nil {
			return err
		}
		sealed[i] = entry
		s.used.note(ring.Primary(), l.Index)
	}
	return s.LogStore.StoreLogs(sealed)
}

// DeleteRange implements raft.LogStore. If it cannot read the new bounds, the entries are deleted anyway, and their keys
// still count as used.
func (s *sealedLog) DeleteRange(from, to uint64) error {
	s.writes.Lock()
	defer s.writes.Unlock()
	if err := s.LogStore.DeleteRange(from, to); err != nil {
		return err
	}
	first, last, err := s.bounds()
	if err != nil {
		return err
	}
	s.used.trim(first, last)
	return nil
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

// associatedData encodes an entry's type, index, term and cluster, which the encryption authenticates. The only field of
// variable length comes last, so the encoding is unambiguous.
func (s *sealedLog) associatedData(l *raft.Log) []byte {
	data := append([]byte("holt log entry"), byte(l.Type))
	data = binary.BigEndian.AppendUint64(data, l.Index)
	data = binary.BigEndian.AppendUint64(data, l.Term)
	return append(data, s.cluster...)
}

// seal returns an encrypted copy of l. It must not modify l, because raft keeps using it.
func (s *sealedLog) seal(ring encryption.Ring, l *raft.Log) (*raft.Log, error) {
	plain := make([]byte, 0, binary.MaxVarintLen32+len(l.Extensions)+len(l.Data))
	plain = binary.AppendUvarint(plain, uint64(len(l.Extensions)))
	plain = append(plain, l.Extensions...)
	plain = append(plain, l.Data...)
	data, err := ring.Seal(plain, s.associatedData(l))
	if err != nil {
		return nil, fmt.Errorf("encrypt entry %d: %w", l.Index, err)
	}
	out := *l
	out.Data = data
	out.Extensions = nil
	return &out, nil
}

// open is the reverse of seal.
func (s *sealedLog) open(ring encryption.Ring, sealed, l *raft.Log) error {
	plain, err := ring.Open(sealed.Data, s.associatedData(sealed))
	if err != nil {
		return fmt.Errorf("entry %d: %w", sealed.Index, storageError(err))
	}
	size, n := binary.Uvarint(plain)
	if n <= 0 || size > uint64(len(plain)-n) {
		return fmt.Errorf("entry %d: %w: the length of its checksum is invalid", sealed.Index, ErrDamaged)
	}
	*l = *sealed
	dataStart := n + int(size)
	l.Extensions = plain[n:dataStart:dataStart]
	l.Data = plain[dataStart:]
	// KeyID cannot fail here, because ring.Open has accepted the same header.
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

// reseal re-encrypts every entry that does not use the primary key. A crash partway through leaves entries with both keys.
// After each batch it sleeps for as long as the batch took, so that raft's writes get their turn.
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

// resealBatch re-encrypts one batch of entries, starting at the index from. It returns the index at which to continue, or 0
// at the end of the log. It fails with errResealAgain if the primary key has changed.
func (s *sealedLog) resealBatch(primary string, from uint64) (uint64, error) {
	s.writes.Lock()
	defer s.writes.Unlock()
	ring := s.keys.Ring()
	if ring.Primary() != primary {
		return 0, errResealAgain
	}
	first, last, err := s.bounds()
	if err != nil {
		return 0, err
	}
	var batch []*raft.Log
	from = max(from, first)
	size := 0
	for ; from <= last && len(batch) < resealEntries && size < resealBytes; from++ {
		var sealed, l raft.Log
		if err := s.LogStore.GetLog(from, &sealed); err != nil {
			return 0, err
		}
		// If the key ID cannot be read, open reports the damage below.
		if id, err := encryption.KeyID(sealed.Data); err == nil && id == primary {
			continue
		}
		if err := s.open(ring, &sealed, &l); err != nil {
			return 0, err
		}
		batch = append(batch, &l)
		size += len(l.Data)
	}
	if len(batch) > 0 {
		if err := s.store(ring, batch); err != nil {
			return 0, err
		}
	}
	if from <= last {
		return from, nil
	}
	s.used.keepOnly(primary) // no entry has been written with another key since the reseal began
	return 0, nil
}

// errResealAgain means that a reseal has to start over, because the primary key or the snapshots changed while it ran.
var errResealAgain = errors.New("the keys or the snapshots changed in the meantime")

// keyUsage holds, for each key, an upper bound on the last log index that uses it. It covers the entries that Verify has
// read, and all writes.
type keyUsage struct {
	mu   sync.Mutex
	last map[string]uint64 // by key ID; guarded by mu
}

func (u *keyUsage) note(id string, index uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.last[id] = max(u.last[id], index)
}

// trim records that only the entries from first to last are left in the log.
func (u *keyUsage) trim(first, last uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for id, index := range u.last {
		u.last[id] = min(index, last)
		if u.last[id] < first {
			delete(u.last, id)
		}
	}
}

// keepOnly forgets all keys except the given one.
func (u *keyUsage) keepOnly(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for other := range u.last {
		if other != id {
			delete(u.last, other)
		}
	}
}

func (u *keyUsage) ids() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	ids := make([]string, 0, len(u.last))
	for id := range u.last {
		ids = append(ids, id)
	}
	return ids
}
