package fsm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// RevisionJump is how far the revisions of staged objects lie ahead of the state's revision. The state keeps changing while
// they are staged, and must not reach their revisions. All servers must use the same number.
const RevisionJump = 1_000_000_000

var errOvertaken = errors.New("the cluster has made too many changes during the restore: try again")

// stagedObjects is the state that a restore builds alongside the current state. It is immutable. Its objects are decoded
// and indexed and have their final revisions, so Replace has very little left to do.
type stagedObjects struct {
	state *state
	// snapshot is the revision of the backup. The objects have the revisions that follow base.
	snapshot, base uint64
}

func (o stagedObjects) staging(id string) *staging {
	description := fmt.Appendf(nil, "%q %d %d %s", id, o.snapshot, o.base, o.state.digest())
	return &staging{
		id:      id,
		objects: &o,
		size:    uint64(o.state.objects.Len()),
		sum:     sha256.Sum256(description),
	}
}

// SplitSnapshot reads a snapshot, and calls stage with its objects in pieces of about size bytes before compression.
// resources lists the resources in the piece. It returns the number of objects. The snapshot is verified at its end, so the
// pieces can be trusted only once SplitSnapshot has returned without an error. It keeps one piece in memory at a time. It
// fails with ErrBadSnapshot, or with the error of stage.
func SplitSnapshot(r io.Reader, id string, size int, stage func(piece Stage, resources []string) error) (uint64, error) {
	holdNothing := func(Key) bool { return false }
	changeNothing := func(map[Key][]byte) (map[Key][]byte, error) { return nil, nil }
	return SplitAmended(r, id, size, holdNothing, changeNothing, stage)
}

// splitter collects objects, and stages them whenever a piece is full.
type splitter struct {
	size  int
	stage func(piece Stage, resources []string) error
	z     *zstd.Encoder

	next      Stage
	records   []snapshotRecord
	resources []string
	filled    int
}

func newSplitter(id string, size int, stage func(Stage, []string) error) (*splitter, error) {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	return &splitter{size: size, stage: stage, z: z, next: Stage{ID: id}}, nil
}

func (s *splitter) add(rec snapshotRecord) error {
	cost := len(rec.Raw) + objectOverhead // tiny objects take time to apply too
	if s.filled > 0 && s.filled+cost > s.size {
		if err := s.flush(); err != nil {
			return err
		}
	}
	s.records = append(s.records, rec)
	s.resources = append(s.resources, rec.Resource)
	s.filled += cost
	return nil
}

func (s *splitter) flush() error {
	plain, err := encMode.Marshal(s.records)
	if err != nil {
		return err
	}
	s.next.Objects = s.z.EncodeAll(plain, nil)
	// The piece is reset even if stage fails, which is harmless because the error stops the split.
	err = s.stage(s.next, slices.Compact(s.resources))
	s.next.Offset += uint64(len(s.records))
	s.records = nil
	s.resources = nil
	s.filled = 0
	return err
}

func decodePiece(piece []byte) (records []snapshotRecord, err error) {
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxItem))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	plain, err := z.DecodeAll(piece, nil)
	if err == nil {
		err = decMode.Unmarshal(plain, &records)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: staged objects: %v", ErrBadSnapshot, err)
	}
	return records, nil
}

// withObjects returns the staging after c, which carries Objects. After an error it returns the current staging.
func withObjects(s *Store, current *state, c Stage) (*staging, error) {
	var next stagedObjects
	switch {
	case c.ID != "" && c.Offset == 0:
		next = stagedObjects{state: emptyState(), snapshot: c.Revision, base: max(current.revision, c.Revision) + RevisionJump}
	case current.staged.matches(c.ID, c.Offset) && current.staged.objects != nil:
		next = *current.staged.objects
	default:
		return current.staged, ErrNotStaged
	}
	records, err := decodePiece(c.Objects)
	if err != nil {
		return current.staged, err
	}
	t := next.state.txn(s.schema, s.cache, 0)
	t.revision = next.base + c.Offset
	for _, rec := range records {
		t.revision++
		rec.Revision = t.revision
		rec.Raw, err = s.schema.fromBackup(rec.key(), rec.Raw)
		if err != nil {
			return current.staged, err
		}
		if err := t.loadRecord(rec); err != nil {
			return current.staged, err
		}
	}
	next.state, _ = t.commit() // the second result is the dropped outcomes, not an error
	return next.staging(c.ID), nil
}

// replacedByObjects computes the state after c from staged objects. It touches only the objects that c keeps, however large
// the two states are.
func replacedByObjects(s *Store, current *state, index uint64, c Replace) (*state, *Replaced, error) {
	backup := current.staged.objects
	if current.revision >= backup.base {
		return nil, nil, errOvertaken
	}
	summary := &Replaced{
		Before:   current.revision,
		Snapshot: backup.snapshot,
		After:    backup.state.revision,
		Objects:  backup.state.objects.Len(),
	}

	// Start from the backup's state, and swap the objects that c keeps for their current versions.
	t := backup.state.txn(s.schema, s.cache, index)
	for o := range c.kept(backup.state) {
		t.remove(o)
		summary.Objects--
	}
	for o := range c.kept(current) {
		t.put(nil, o)
		summary.Kept++
	}
	if t.size > s.schema.maxState {
		return nil, nil, ErrFull
	}

	// Carry the outcomes over, so that a request from before the restore is still applied at most once.
	t.outcomes = current.outcomes
	for _, o := range current.outcomes.recent {
		t.sum.toggleOutcome(o)
	}
	next, _ := t.commit() // the second result is the dropped outcomes, not an error
	return next, summary, nil
}

// kept yields each object of s that c keeps, once.
func (c Replace) kept(s *state) iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		for i, selection := range c.Keep {
			earlier := Replace{Keep: c.Keep[:i]}
			prefix := objectKey(Key{selection.Resource, selection.Namespace, selection.Name})
			for o := range s.objects.WithPrefix(prefix) {
				if !selection.selects(o.Key) || earlier.keeps(o.Key) {
					continue
				}
				if !yield(o) {
					return
				}
			}
		}
	}
}

// loadStagedObjects reads the staged objects of a Raft snapshot.
func loadStagedObjects(s *Store, h *snapshotStaging, items *itemReader) (*staging, error) {
	t := emptyState().txn(s.schema, s.cache, 0)
	if err := t.loadObjects(items, h.Objects); err != nil {
		return nil, err
	}
	t.revision = h.Base + uint64(h.Objects)
	loaded, _ := t.commit() // the second result is the dropped outcomes, not an error
	return stagedObjects{loaded, h.Snapshot, h.Base}.staging(h.ID), nil
}
