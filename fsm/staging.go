package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Bounds of a snapshot that is staged as Stage.Data, in bytes. All servers must draw them at the same place.
const (
	// MaxStaged bounds the whole of it, as it is compressed: every server keeps it in memory.
	MaxStaged = 256 << 20
	// MaxPiece bounds the size of one Stage's piece.
	MaxPiece = 1 << 20
)

// The errors of a Stage or a Replace, in Result.Err.
var (
	// ErrNotStaged says that the pieces before this one are not there: another restore has begun, or this one was
	// dropped.
	ErrNotStaged = errors.New("another restore has begun, or this one was given up")
	// ErrStagedTooLarge says that the snapshot is beyond MaxStaged.
	ErrStagedTooLarge = fmt.Errorf("the snapshot is larger than %d MiB, or one piece of it than %d", MaxStaged>>20, MaxPiece>>20)
)

// staging is a snapshot on its way into the state, piece by piece. It is immutable. nil means that nothing is staged.
type staging struct {
	id     string
	pieces [][]byte // append-only storage that versions share
	// objects is set instead of pieces if the snapshot comes as Stage.Objects. size counts objects then, and not bytes.
	objects *stagedObjects
	size    uint64
	// sum chains the pieces, so that a digest covers them.
	sum [sha256.Size]byte
}

// newStaging makes one without a piece.
func newStaging(id string) *staging { return &staging{id: id, sum: sha256.Sum256([]byte(id))} }

// is reports whether this is the staging of the restore, with exactly the pieces up to size.
func (s *staging) is(id string, size uint64) bool { return s != nil && s.id == id && s.size == size }

// with returns the staging after c.
func (s *staging) with(c Stage) (*staging, error) {
	switch {
	case c.Drop && s != nil && s.id == c.ID:
		return nil, nil
	case c.Drop:
		return s, nil
	case c.ID == "" || len(c.Data) == 0 || c.Offset > 0 && (!s.is(c.ID, c.Offset) || s.objects != nil):
		return s, ErrNotStaged
	case len(c.Data) > MaxPiece, c.Offset+uint64(len(c.Data)) > MaxStaged:
		return s, ErrStagedTooLarge
	case c.Offset == 0:
		s = newStaging(c.ID)
	}
	return s.append(c.Data), nil
}

func (s *staging) append(piece []byte) *staging {
	return &staging{
		id: s.id, pieces: append(s.pieces, piece), size: s.size + uint64(len(piece)),
		sum: sha256.Sum256(slices.Concat(s.sum[:], piece)),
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

// cover adds the checksum of the staged pieces to sum.
func (s *staging) cover(sum *checksum) {
	if s == nil {
		return
	}
	for i := range sum {
		sum[i] ^= s.sum[i]
	}
}

// snapshotStaging stands in the header of a snapshot that was taken while another was staged; the pieces or the staged
// objects follow the outcomes.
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
			return nil, fmt.Errorf("%w: staged snapshot", ErrBadSnapshot)
		}
		staged = staged.append(piece)
	}
	return staged, nil
}
