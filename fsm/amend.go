package fsm

import (
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// The functions in this file let the leader change the objects of a backup before it stages them. Objects are passed in their
// stored form, by key. In a map of changes, a nil value removes the object. Changes cannot add an object.

// ReadObjects verifies a snapshot, and returns the objects that wanted selects. It keeps no other object in memory. It fails
// with ErrBadSnapshot.
func ReadObjects(r io.Reader, wanted func(Key) bool) (map[Key][]byte, error) {
	objects := map[Key][]byte{}
	_, err := readContents(r, func(_ uint64, rec snapshotRecord) error {
		if wanted(rec.key()) {
			objects[rec.key()] = rec.Raw
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return objects, nil
}

// RewriteSnapshot copies the objects of a snapshot to a new snapshot, with changes. It keeps one object at a time in memory.
// The copy has no outcomes, because a restore does not use them. After an error, the copy must be discarded.
func RewriteSnapshot(w io.Writer, r io.Reader, changes map[Key][]byte) error {
	if _, err := w.Write(append([]byte(snapshotMagic), snapshotVersion)); err != nil {
		return err
	}
	z, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	if err := rewriteItems(encMode.NewEncoder(z).Encode, r, changes); err != nil {
		_ = z.Close() // the first error is the one to report
		return err
	}
	return z.Close()
}

func rewriteItems(write func(item any) error, r io.Reader, changes map[Key][]byte) error {
	var rewritten state
	begin := func(h snapshotHeader) error {
		rewritten.revision = h.Revision
		count := h.Count
		for _, raw := range changes {
			if raw == nil {
				count--
			}
		}
		return write(snapshotHeader{Revision: h.Revision, Index: h.Index, Count: count})
	}
	applied := 0
	_, err := scanContents(r, begin, func(_ uint64, rec snapshotRecord) error {
		if raw, changed := changes[rec.key()]; changed {
			applied++
			if raw == nil {
				return nil
			}
			rec.Raw = raw
		}
		rewritten.sum.toggleObject(&Object{Key: rec.key(), Revision: rec.Revision, Raw: rec.Raw})
		return write(rec)
	})
	if err != nil {
		return err
	}
	if applied != len(changes) {
		return fmt.Errorf("%w: it has %d objects for %d changes", ErrBadSnapshot, applied, len(changes))
	}
	return write(snapshotTrailer{rewritten.digest()})
}

// SplitAmended is like SplitSnapshot, but holds back the objects that hold selects. Once the snapshot is verified, it passes
// them to amend, and stages them last, with the changes that amend returns.
func SplitAmended(r io.Reader, id string, size int, hold func(Key) bool, amend func(held map[Key][]byte) (map[Key][]byte, error),
	stage func(piece Stage, resources []string) error) (uint64, error) {
	pieces, err := newSplitter(id, size, stage)
	if err != nil {
		return 0, err
	}
	var records []snapshotRecord
	held := map[Key][]byte{}
	contents, err := readContents(r, func(revision uint64, rec snapshotRecord) error {
		pieces.next.Revision = revision
		if !hold(rec.key()) {
			return pieces.add(rec)
		}
		records = append(records, rec)
		held[rec.key()] = rec.Raw
		return nil
	})
	if err != nil {
		return pieces.next.Offset, err
	}
	pieces.next.Revision = contents.Revision

	changes, err := amend(held)
	if err != nil {
		return pieces.next.Offset, err
	}
	for _, rec := range records {
		if raw, changed := changes[rec.key()]; changed {
			if raw == nil {
				continue
			}
			rec.Raw = raw
		}
		if err := pieces.add(rec); err != nil {
			return pieces.next.Offset, err
		}
	}
	err = pieces.flush()
	return pieces.next.Offset, err
}
