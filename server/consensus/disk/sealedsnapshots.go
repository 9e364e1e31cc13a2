package disk

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/encryption"
)

// sealedSnapshots is a snapshot store that encrypts the content of each snapshot. Raft's metadata, which is the index, the
// term and the servers' addresses, stays readable. The content is bound to it, so it cannot be changed.
type sealedSnapshots struct {
	store   raft.SnapshotStore
	keys    *encryption.Holder
	cluster string

	mu      sync.Mutex
	keyOf   map[string]string    // the key ID of each stored snapshot, by snapshot ID; guarded by mu
	sinks   map[*sealedSink]bool // the snapshots that are being written; guarded by mu
	changes uint64               // one more than the number of finished sinks; guarded by mu
	listed  uint64               // the value of changes when keyOf last covered all stored snapshots; guarded by mu
	missing error                // the latest ErrMissingKey from Open; guarded by mu
}

func newSealedSnapshots(store raft.SnapshotStore, keys *encryption.Holder, cluster string) *sealedSnapshots {
	return &sealedSnapshots{store: store, keys: keys, cluster: cluster,
		keyOf: map[string]string{}, sinks: map[*sealedSink]bool{}, changes: 1}
}

// associatedData encodes the snapshot's metadata and the cluster, which the encryption authenticates. The only field of
// variable length comes last, so the encoding is unambiguous.
func (s *sealedSnapshots) associatedData(m *raft.SnapshotMeta) []byte {
	data := binary.BigEndian.AppendUint64([]byte("holt snapshot"), m.Index)
	data = binary.BigEndian.AppendUint64(data, m.Term)
	data = binary.BigEndian.AppendUint64(data, m.ConfigurationIndex)
	servers := sha256.Sum256(raft.EncodeConfiguration(m.Configuration))
	data = append(data, servers[:]...)
	return append(data, s.cluster...)
}

// Create implements raft.SnapshotStore.
func (s *sealedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, servers raft.Configuration,
	serversIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	to, err := s.store.Create(version, index, term, servers, serversIndex, trans)
	if err != nil {
		return nil, err
	}
	meta := &raft.SnapshotMeta{Index: index, Term: term, Configuration: servers, ConfigurationIndex: serversIndex}
	sink := &sealedSink{to: to, snapshots: s}
	ring := s.register(sink)
	sink.stream, err = ring.NewWriter(to, s.associatedData(meta))
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}

// register records a sink with its key, and returns the ring that the sink must use. It does both under the lock, so a
// snapshot is never written with a key that needed does not know about.
func (s *sealedSnapshots) register(sink *sealedSink) encryption.Ring {
	s.mu.Lock()
	defer s.mu.Unlock()
	ring := s.keys.Ring()
	sink.key = ring.Primary()
	s.sinks[sink] = true
	return ring
}

// List implements raft.SnapshotStore.
func (s *sealedSnapshots) List() ([]*raft.SnapshotMeta, error) {
	metas, err := s.store.List()
	for i, m := range metas {
		metas[i] = plainMeta(m)
	}
	return metas, err
}

// plainMeta returns m with the size of the decrypted content, which is what the leader announces to a follower. If the
// file's size is invalid, it is left as it is.
func plainMeta(m *raft.SnapshotMeta) *raft.SnapshotMeta {
	out := *m
	if size, err := encryption.PlainSize(m.Size); err == nil {
		out.Size = size
	}
	return &out
}

// Open implements raft.SnapshotStore. It fails with ErrMissingKey or ErrDamaged if it cannot decrypt the snapshot, and so
// does the reader.
func (s *sealedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	for {
		ring := s.keys.Ring()
		meta, from, err := s.store.Open(id)
		if err != nil {
			return nil, nil, err
		}
		plain, err := ring.NewReader(from, s.associatedData(meta))
		if err == nil {
			return plainMeta(meta), snapshotReader{plain, from}, nil
		}
		err = errors.Join(fmt.Errorf("snapshot %s: %w", id, storageError(err)), from.Close())
		if !errors.Is(err, ErrMissingKey) {
			return nil, nil, err
		}
		if ring.Equal(s.keys.Ring()) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.missing = err
			return nil, nil, err
		}
		// The ring was replaced in the meantime, so try again with the new one.
	}
}

// snapshotReader decrypts an open snapshot.
type snapshotReader struct {
	plain  io.Reader
	sealed io.Closer
}

func (r snapshotReader) Read(p []byte) (int, error) {
	n, err := r.plain.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = storageError(err)
	}
	return n, err
}

func (r snapshotReader) Close() error { return r.sealed.Close() }

// reseal gets rid of the snapshots that do not use the primary key. It copies the newest snapshot until the store has
// dropped the old ones. It does not fail with ErrMissingKey, because no key is dropped while it is needed.
func (s *sealedSnapshots) reseal(ctx context.Context, trans raft.Transport) error {
	for range snapshotsKept + 1 {
		metas, err := s.store.List()
		if err != nil || len(metas) == 0 {
			return err
		}
		stale, err := s.usesOldKey(metas)
		if err != nil || !stale {
			return err
		}
		if err := s.copy(ctx, metas[0].ID, trans); err != nil {
			return err
		}
	}
	return errResealAgain
}

// usesOldKey reports whether any of the snapshots is encrypted with a key other than the primary one.
func (s *sealedSnapshots) usesOldKey(metas []*raft.SnapshotMeta) (bool, error) {
	primary := s.keys.Ring().Primary()
	for _, m := range metas {
		id, err := s.key(m.ID)
		if err != nil {
			return false, err
		}
		if id != primary {
			return true, nil
		}
	}
	return false, nil
}

// copy writes a snapshot again under the primary key. If the copy is interrupted, it is discarded. The original is only
// read, so an error from closing it is ignored.
func (s *sealedSnapshots) copy(ctx context.Context, id string, trans raft.Transport) error {
	meta, from, err := s.Open(id)
	if err != nil {
		return err
	}
	defer from.Close()
	sink, err := s.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, trans)
	if err != nil {
		return err
	}
	if _, err := io.Copy(sink, contextReader{ctx, from}); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// contextReader is a reader that fails once its context has ended.
type contextReader struct {
	ctx  context.Context
	from io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	return r.from.Read(p)
}

// needed returns the key IDs of all snapshots, including those that are being written.
func (s *sealedSnapshots) needed() ([]string, error) {
	// Look at the unfinished snapshots before listing the finished ones. In the other order, a snapshot that finishes between
	// the two steps would be missed.
	ids, changes, complete := s.known()
	if complete {
		return ids, nil
	}
	metas, err := s.store.List()
	if err != nil {
		return nil, err
	}
	kept := map[string]string{}
	for _, m := range metas {
		id, err := s.key(m.ID)
		if err != nil {
			return nil, err
		}
		kept[m.ID] = id
		ids = append(ids, id)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keyOf = kept
	s.listed = changes
	return ids, nil
}

// known returns the key IDs that are known without reading the disk. They always include the snapshots that are being
// written. They include the stored snapshots only if these are unchanged since they were last listed, and complete reports
// that.
func (s *sealedSnapshots) known() (ids []string, changes uint64, complete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for sink := range s.sinks {
		ids = append(ids, sink.key)
	}
	if s.listed == s.changes {
		ids = slices.AppendSeq(ids, maps.Values(s.keyOf))
	}
	return ids, s.changes, s.listed == s.changes
}

// key returns the ID of a snapshot's key. The result is cached, because the store reads the whole file in order to open it.
func (s *sealedSnapshots) key(snapshot string) (string, error) {
	s.mu.Lock()
	id, ok := s.keyOf[snapshot]
	s.mu.Unlock()
	if ok {
		return id, nil
	}
	_, from, err := s.store.Open(snapshot)
	if err != nil {
		return "", fmt.Errorf("snapshot %s: %w", snapshot, err)
	}
	defer from.Close()
	header := make([]byte, encryption.HeaderSize)
	if _, err := io.ReadFull(from, header); err != nil {
		return "", fmt.Errorf("snapshot %s: %w", snapshot, err)
	}
	if id, err = encryption.KeyID(header); err != nil {
		return "", fmt.Errorf("snapshot %s: %w", snapshot, storageError(err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keyOf[snapshot] = id
	return id, nil
}

// sealedSink is a snapshot that is being written. Like the library's sink, it may be closed or canceled more than once.
type sealedSink struct {
	to        raft.SnapshotSink
	stream    io.WriteCloser // nil until it has begun
	snapshots *sealedSnapshots
	key       string
	done      bool
}

// ID implements raft.SnapshotSink.
func (s *sealedSink) ID() string { return s.to.ID() }

// Write implements raft.SnapshotSink.
func (s *sealedSink) Write(p []byte) (int, error) { return s.stream.Write(p) }

// Close implements raft.SnapshotSink.
func (s *sealedSink) Close() error {
	if s.done {
		return nil
	}
	if err := s.stream.Close(); err != nil {
		return errors.Join(err, s.Cancel())
	}
	defer s.finish()
	return s.to.Close()
}

// Cancel implements raft.SnapshotSink.
func (s *sealedSink) Cancel() error {
	if s.done {
		return nil
	}
	defer s.finish()
	return s.to.Cancel()
}

func (s *sealedSink) finish() {
	s.done = true
	s.snapshots.mu.Lock()
	defer s.snapshots.mu.Unlock()
	delete(s.snapshots.sinks, s)
	s.snapshots.changes++
}
