package fsm

import (
	"cmp"
	"io"
	"slices"
)

// The functions in this file let the leader change the objects of a backup before it stages them. Objects are passed in their
// stored form, by key. In a map of changes, a nil value removes the object, and a new key adds one.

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

// SplitAmended is like SplitSnapshot, but holds back the objects that hold selects. Once the snapshot is verified, it passes
// them to amend, and stages them last, with the changes that amend returns. It may add only objects that hold selects.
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
	isHeld := func(key Key) bool {
		_, exists := held[key]
		return exists
	}
	for _, key := range addedKeys(changes, isHeld) {
		records = append(records, snapshotRecord{Resource: key.Resource, Namespace: key.Namespace, Name: key.Name})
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

// addedKeys returns the keys of the objects that changes adds, in a fixed order.
func addedKeys(changes map[Key][]byte, exists func(Key) bool) (added []Key) {
	for key, raw := range changes {
		if raw != nil && !exists(key) {
			added = append(added, key)
		}
	}
	slices.SortFunc(added, func(a, b Key) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return added
}
