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

// RevisionJump is how far the revisions of staged objects lie ahead. The state goes on changing while they are staged,
// and must not reach them. All servers must use the same number.
const RevisionJump = 1_000_000_000

var errOvertaken = errors.New("the cluster has made too many changes during the restore: try again")

// stagedObjects is the state that a restore builds beside the present state. It is immutable. Its objects are decoded,
// indexed and have their final revisions, so a Replace has next to nothing left to do.
type stagedObjects struct {
	state *state
	// snapshot is the revision of the backup. The objects have the revisions that follow base.
	snapshot, base uint64
}

func (o stagedObjects) staging(id string) *staging {
	return &staging{id: id, objects: &o, size: uint64(o.state.objects.Len()),
		sum: sha256.Sum256(fmt.Appendf(nil, "%q %d %d %s", id, o.snapshot, o.base, o.state.digest()))}
}

// SplitSnapshot reads a snapshot, and calls stage with its objects in pieces of about size bytes before compression.
// resources names the resources in the piece. The snapshot is verified only when SplitSnapshot returns the count of its
// objects without an error. It keeps one piece in memory. It fails with ErrBadSnapshot, or with the error of stage.
func SplitSnapshot(r io.Reader, id string, size int, stage func(piece Stage, resources []string) error) (uint64, error) {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return 0, err
	}
	next := Stage{ID: id}
	var records []snapshotRecord
	var resources []string
	filled := 0
	flush := func() error {
		plain, err := encMode.Marshal(records)
		if err != nil {
			return err
		}
		next.Objects = z.EncodeAll(plain, nil)
		err = stage(next, slices.Compact(resources))
		next.Offset += uint64(len(records))
		records = nil
		resources = nil
		filled = 0
		return err
	}
	contents, err := readContents(r, func(revision uint64, rec snapshotRecord) (err error) {
		cost := len(rec.Raw) + objectOverhead // tiny objects take time to apply too
		next.Revision = revision
		if filled > 0 && filled+cost > size {
			err = flush()
		}
		records = append(records, rec)
		resources = append(resources, rec.Resource)
		filled = filled + cost
		return err
	})
	if err == nil {
		next.Revision = contents.Revision
		err = flush()
	}
	return next.Offset, err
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

// withObjects returns the staging after c. After an error it returns the staging of now.
func withObjects(s *Store, now *state, c Stage) (*staging, error) {
	var next stagedObjects
	switch {
	case c.ID != "" && c.Offset == 0:
		next = stagedObjects{state: emptyState(), snapshot: c.Revision, base: max(now.revision, c.Revision) + RevisionJump}
	case now.staged.is(c.ID, c.Offset) && now.staged.objects != nil:
		next = *now.staged.objects
	default:
		return now.staged, ErrNotStaged
	}
	records, err := decodePiece(c.Objects)
	if err != nil {
		return now.staged, err
	}
	t := next.state.txn(s.schema, s.cache, 0)
	t.revision = next.base + c.Offset
	for _, rec := range records {
		t.revision++
		rec.Revision = t.revision
		if rec.Raw, err = s.schema.fromBackup(Key{rec.Resource, rec.Namespace, rec.Name}, rec.Raw); err != nil {
			return now.staged, err
		}
		if err := t.loadRecord(rec); err != nil {
			return now.staged, err
		}
	}
	next.state, _ = t.commit()
	return next.staging(c.ID), nil
}

// replacedByObjects returns the state after c. It touches only the objects that c keeps, however large the states are.
func replacedByObjects(s *Store, now *state, index uint64, c Replace) (*state, *Replaced, error) {
	from := now.staged.objects
	if now.revision >= from.base {
		return nil, nil, errOvertaken
	}
	done := &Replaced{Before: now.revision, Snapshot: from.snapshot, After: from.state.revision, Objects: from.state.objects.Len()}
	t := from.state.txn(s.schema, s.cache, index)
	for o := range c.kept(from.state) {
		t.remove(o)
		done.Objects--
	}
	for o := range c.kept(now) {
		t.put(nil, o)
		done.Kept++
	}
	if t.size > s.schema.maxState {
		return nil, nil, ErrFull
	}
	t.outcomes = now.outcomes
	for _, o := range now.outcomes.recent {
		t.sum.toggleOutcome(o)
	}
	next, _ := t.commit()
	return next, done, nil
}

// kept yields each object of s that c keeps, once.
func (c Replace) kept(s *state) iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		for i, selection := range c.Keep {
			earlier := Replace{Keep: c.Keep[:i]}
			for o := range s.objects.WithPrefix(objectKey(Key{selection.Resource, selection.Namespace, selection.Name})) {
				if selection.selects(o.Key) && !earlier.keeps(o.Key) && !yield(o) {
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
	loaded, _ := t.commit()
	return stagedObjects{loaded, h.Snapshot, h.Base}.staging(h.ID), nil
}

// MayNeedObjectStaging reports whether a build without Stage.Objects may fail on a log with these entries, or on the
// snapshot before them. The entries come in the order of the log.
func MayNeedObjectStaging(entries iter.Seq[[]byte]) bool {
	begun := false // a restore that began before the log is in the snapshot, in an unknown form
	for data := range entries {
		if !restores(data) {
			continue
		}
		c, _ := decodeRestore(data) // an unreadable command begins nothing
		stage, ok := c.(*Stage)
		begun = begun || ok && stage.Offset == 0 && len(stage.Data) > 0
		if !begun || ok && len(stage.Objects) > 0 {
			return true
		}
	}
	return false
}
