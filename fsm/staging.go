package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Limits on a snapshot that is staged as Stage.Data, in bytes. They decide what Apply does, so they must be the same on all
// servers.
const (
	// MaxStaged limits the whole compressed snapshot, because every server keeps it in memory.
	MaxStaged = 256 << 20
	// MaxPiece bounds the size of one Stage's piece.
	MaxPiece = 1 << 20
)

// The errors of a Stage or a Replace, in Result.Err.
var (
	// ErrNotStaged means that the earlier pieces of this restore are missing, because another restore has begun or this one
	// was canceled.
	ErrNotStaged = errors.New("this restore was canceled, or another restore has replaced it")
	// ErrStagedTooLarge means that the snapshot exceeds MaxStaged, or that a piece exceeds MaxPiece.
	ErrStagedTooLarge = fmt.Errorf("the snapshot is larger than %d MiB, or has a piece larger than %d MiB", MaxStaged>>20, MaxPiece>>20)
)

// staging is a snapshot on its way into the state, piece by piece. It is immutable. nil means that nothing is staged.
type staging struct {
	id     string
	pieces [][]byte // the array is append-only and shared between versions
	// objects is set instead of pieces if the snapshot comes as Stage.Objects. In that case size counts objects, not bytes.
	objects *stagedObjects
	size    uint64
	// sum is a hash chain over the pieces, which becomes part of the state's digest.
	sum [sha256.Size]byte
}

// newStaging returns a staging with no pieces.
func newStaging(id string) *staging { return &staging{id: id, sum: sha256.Sum256([]byte(id))} }

// matches reports whether s belongs to the restore with this ID and holds exactly size bytes or objects.
func (s *staging) matches(id string, size uint64) bool {
	return s != nil && s.id == id && s.size == size
}

// with returns the staging after c, which either carries Data or drops a restore.
func (s *staging) with(c Stage) (*staging, error) {
	isFirstPiece := c.Offset == 0
	isNextPiece := s.matches(c.ID, c.Offset) && s.objects == nil
	switch {
	case c.Drop && s != nil && s.id == c.ID:
		return nil, nil
	case c.Drop:
		return s, nil
	case c.ID == "" || len(c.Data) == 0 || (!isFirstPiece && !isNextPiece):
		return s, ErrNotStaged
	case len(c.Data) > MaxPiece, c.Offset+uint64(len(c.Data)) > MaxStaged:
		return s, ErrStagedTooLarge
	case isFirstPiece:
		s = newStaging(c.ID)
	}
	return s.append(c.Data), nil
}

func (s *staging) append(piece []byte) *staging {
	return &staging{
		id:     s.id,
		pieces: append(s.pieces, piece),
		size:   s.size + uint64(len(piece)),
		sum:    sha256.Sum256(slices.Concat(s.sum[:], piece)),
	}
}

// reader reads the pieces as one stream.
func (s *staging) reader() io.Reader {
	readers := make([]io.Reader, len(s.pieces))
	for i, p := range s.pieces {
		readers[i] = bytes.NewReader(p)
	}
	return io.MultiReader(readers...)
}

// addToChecksum adds the checksum of the staged pieces to sum.
func (s *staging) addToChecksum(sum *checksum) {
	if s == nil {
		return
	}
	for i := range sum {
		sum[i] ^= s.sum[i]
	}
}

// snapshotStaging is in the header of a snapshot that was taken during a restore. The staged pieces or objects follow the
// outcomes.
type snapshotStaging struct {
	ID     string `cbor:"1,keyasint"`
	Pieces int    `cbor:"2,keyasint"`
	// The rest describes stagedObjects, whose Base is never zero.
	Objects  int    `cbor:"3,keyasint,omitempty"`
	Snapshot uint64 `cbor:"4,keyasint,omitempty"`
	Base     uint64 `cbor:"5,keyasint,omitempty"`
}

func (s *staging) header() *snapshotStaging {
	if s == nil {
		return nil
	}
	if o := s.objects; o != nil {
		return &snapshotStaging{ID: s.id, Objects: o.state.objects.Len(), Snapshot: o.snapshot, Base: o.base}
	}
	return &snapshotStaging{ID: s.id, Pieces: len(s.pieces)}
}

// encode writes the pieces or the objects.
func (s *staging) encode(item func(any) error) error {
	if s == nil {
		return nil
	}
	if s.objects != nil {
		for o := range s.objects.state.objects.WithPrefix(nil) {
			if err := item(o.record()); err != nil {
				return err
			}
		}
	}
	for _, p := range s.pieces {
		if err := item(p); err != nil {
			return err
		}
	}
	return nil
}

// loadStaging is the inverse of encode.
func loadStaging(s *Store, h *snapshotStaging, items *itemReader) (*staging, error) {
	switch {
	case h == nil:
		return nil, nil
	case h.Base != 0:
		return loadStagedObjects(s, h, items)
	}
	staged := newStaging(h.ID)
	for range h.Pieces {
		var piece []byte
		if err := items.next(&piece, "staged piece"); err != nil {
			return nil, err
		}
		if len(piece) == 0 || len(piece) > MaxPiece || staged.size+uint64(len(piece)) > MaxStaged {
			return nil, fmt.Errorf("%w: a staged piece has an invalid size", ErrBadSnapshot)
		}
		staged = staged.append(piece)
	}
	return staged, nil
}
