package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The first byte of a Stage and of a Replace. These values are stored in the log and must never change.
const (
	commandStage   = 'S'
	commandReplace = 'R'
)

// Encoder is a command: Command, Stage or Replace.
type Encoder interface {
	// Encode returns the command's bytes for the log.
	Encode() ([]byte, error)
}

// Stage is a command that delivers one piece of a snapshot that will replace the state. The pieces are part of the state,
// and of its snapshots, until Replace has used them or another restore begins. Stage has one Result, in which only Err is
// set.
//
// Either all pieces of a restore have Data, or all have Objects. Data is limited to MaxStaged in total, and Replace decodes
// it all at once. Objects has the same limit as the state, and each Stage decodes its own. Restores use Objects, but a
// leader of v0.4.0 stages a small backup as Data, and stored logs contain such pieces.
type Stage struct {
	// ID identifies the restore that the piece belongs to.
	ID string `cbor:"1,keyasint"`
	// Offset is the size of all earlier pieces, in bytes of Data or in objects. The piece at 0 drops any staged snapshot.
	Offset uint64 `cbor:"2,keyasint"`
	Data   []byte `cbor:"3,keyasint,omitempty"`
	// Drop cancels the restore and discards its staged pieces. The rest of the command is ignored.
	Drop bool `cbor:"4,keyasint,omitempty"`
	// Objects comes from SplitSnapshot, and Revision is the snapshot's revision. The objects' new revisions begin
	// RevisionJump above Revision or the state's revision, whichever is higher.
	Objects  []byte `cbor:"5,keyasint,omitempty"`
	Revision uint64 `cbor:"6,keyasint,omitempty"`
}

// Encode returns the command's bytes for the log.
func (c Stage) Encode() ([]byte, error) { return encodeCommand(commandStage, c) }

// Replace is a command that atomically replaces all objects with the staged snapshot's, except for the objects that Keep
// selects. Every restored object gets a new revision above all revisions of the state and the snapshot, so no client's cached
// copy looks current. All watches end. A snapshot that is damaged, or that this binary cannot decode, changes nothing. The
// staged snapshot is dropped either way.
type Replace struct {
	ID string `cbor:"1,keyasint"`
	// Size is the total size of all pieces, in the unit of Stage.Offset.
	Size uint64 `cbor:"2,keyasint"`
	// Keep selects objects that stay unchanged. The snapshot's objects that it selects are skipped.
	Keep []Selection `cbor:"3,keyasint,omitempty"`
}

// Encode returns the command's bytes for the log.
func (c Replace) Encode() ([]byte, error) { return encodeCommand(commandReplace, c) }

// Selection selects objects of one resource and namespace.
type Selection struct {
	Resource  string `cbor:"1,keyasint"`
	Namespace string `cbor:"2,keyasint,omitempty"`
	Name      string `cbor:"3,keyasint"`
	// Prefix makes Name match as a prefix instead of exactly.
	Prefix bool `cbor:"4,keyasint,omitempty"`
}

func (s Selection) selects(k Key) bool {
	if k.Resource != s.Resource || k.Namespace != s.Namespace {
		return false
	}
	return k.Name == s.Name || (s.Prefix && strings.HasPrefix(k.Name, s.Name))
}

func (c Replace) keeps(k Key) bool {
	for _, s := range c.Keep {
		if s.selects(k) {
			return true
		}
	}
	return false
}

// Replaced is the result of a Replace.
type Replaced struct {
	// Before and After are the state's revisions before and after the Replace. Snapshot is the snapshot's revision.
	Before, Snapshot, After uint64
	// Objects counts the restored objects, and Kept the objects that Keep selected.
	Objects, Kept int
}

func encodeCommand(kind byte, c any) ([]byte, error) {
	data, err := encMode.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	return append([]byte{kind}, data...), nil
}

// isRestoreCommand reports whether a log entry is a Stage or a Replace.
func isRestoreCommand(data []byte) bool {
	return len(data) > 0 && (data[0] == commandStage || data[0] == commandReplace)
}

// CheckCommand returns an error if a log entry is not a command that Apply can decode.
func CheckCommand(data []byte) error {
	var err error
	if isRestoreCommand(data) {
		_, err = decodeRestore(data)
	} else {
		_, err = DecodeCommand(data)
	}
	return err
}

// decodeRestore returns a *Stage or a *Replace.
func decodeRestore(data []byte) (any, error) {
	var c any = &Stage{}
	if data[0] == commandReplace {
		c = &Replace{}
	}
	if err := decMode.Unmarshal(data[1:], c); err != nil {
		return nil, fmt.Errorf("decode command: %w", err)
	}
	return c, nil
}

// applyRestore executes a Stage or a Replace.
func (s *Store) applyRestore(index uint64, data []byte) ([]Result, error) {
	c, err := decodeRestore(data)
	if err != nil {
		return nil, err
	}
	if stage, ok := c.(*Stage); ok {
		return []Result{s.stage(index, *stage)}, nil
	}
	return []Result{s.replace(index, *c.(*Replace))}, nil
}

// stage executes a Stage. If the command fails, the staging stays as it was, but the state's index still advances.
func (s *Store) stage(index uint64, c Stage) Result {
	next := *s.state.Load()
	var err error
	if len(c.Objects) > 0 && !c.Drop {
		next.staged, err = withObjects(s, &next, c)
	} else {
		next.staged, err = next.staged.with(c)
	}
	next.index = index
	s.publish(&next, nil, nil, nil)
	return Result{Err: err}
}

// replace executes a Replace. If it fails, the objects stay as they are and the state's index still advances.
func (s *Store) replace(index uint64, c Replace) Result {
	current := s.state.Load()
	next, summary, err := s.stateAfterReplace(current, index, c)
	if err == nil {
		s.reset(next, byRestore)
		return Result{Replaced: summary}
	}
	unchanged := *current
	unchanged.index = index
	if !errors.Is(err, ErrNotStaged) { // with ErrNotStaged, any staged pieces belong to another restore
		unchanged.staged = nil
	}
	s.publish(&unchanged, nil, nil, nil)
	return Result{Err: err}
}

// stateAfterReplace computes the state after c, without publishing it.
func (s *Store) stateAfterReplace(current *state, index uint64, c Replace) (*state, *Replaced, error) {
	if !current.staged.matches(c.ID, c.Size) {
		return nil, nil, ErrNotStaged
	}
	if current.staged.objects != nil {
		return replacedByObjects(s, current, index, c)
	}
	backup, err := s.readSnapshot(current.staged.reader())
	if err != nil {
		return nil, nil, err
	}

	summary := &Replaced{Before: current.revision, Snapshot: backup.revision}
	t := current.txn(s.schema, s.cache, index)
	t.staged = nil
	for o := range current.objects.WithPrefix(nil) {
		if c.keeps(o.Key) {
			summary.Kept++
		} else {
			t.remove(o)
		}
	}

	t.revision = max(current.revision, backup.revision)
	for o := range backup.objects.WithPrefix(nil) {
		if c.keeps(o.Key) {
			continue
		}
		t.revision++
		summary.Objects++
		raw, err := s.schema.fromBackup(o.Key, o.Raw)
		if err != nil {
			return nil, nil, err
		}
		if !bytes.Equal(raw, o.Raw) {
			o, err = t.object(o.Key, raw, 0)
			if err != nil {
				return nil, nil, err
			}
		}
		// No reader has seen the object yet, so it may be changed.
		o.Revision = t.revision
		o.Value.SetResourceVersion(strconv.FormatUint(t.revision, 10))
		t.put(nil, o)
	}
	if summary.Objects == 0 {
		t.revision++ // removing the objects is a change too
	}
	summary.After = t.revision
	next, _ := t.commit() // the second result is the dropped outcomes, not an error
	return next, summary, nil
}

// fromBackup applies the resource's FromBackup function, if it has one, to an object from a backup.
func (s *Schema) fromBackup(k Key, raw []byte) ([]byte, error) {
	rewrite := s.resources[k.Resource].FromBackup
	if rewrite == nil {
		return raw, nil
	}
	raw, err := rewrite(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %v", ErrUndecodable, k, err)
	}
	return raw, nil
}

// TreatAsBackup rewrites the objects as a restore does. It is meant for a state that may lack committed entries. The change
// is not in any log entry, so only the last remaining server of a cluster may make it, just before it writes a snapshot.
// If it fails, the store is unchanged.
func (s *Store) TreatAsBackup() error {
	return s.rewriteAll(0, nil, func(t *txn, old *Object) error {
		raw, err := s.schema.fromBackup(old.Key, old.Raw)
		if err != nil || bytes.Equal(raw, old.Raw) {
			return err
		}
		return t.rewrite(old, raw)
	})
}

// Renumber gives every object a new revision above floor, so that no client takes a state with lost entries for the one that it
// has cached. changes has the stored forms of changed and new objects, and nil for those that are removed. As with TreatAsBackup, only
// the last remaining server may call it, just before it writes a snapshot. If it fails, the store is unchanged.
func (s *Store) Renumber(floor uint64, changes map[Key][]byte) error {
	floor = max(floor, s.state.Load().revision+RevisionJump)
	return s.rewriteAll(floor, changes, func(t *txn, old *Object) error {
		raw, changed := changes[old.Key]
		switch {
		case !changed:
			return t.rewrite(old, old.Raw)
		case raw != nil:
			return t.rewrite(old, raw)
		}
		t.revision++
		t.remove(old)
		return nil
	})
}

// rewriteAll calls visit for every object, in one transaction whose new revisions are above floor. It then adds the objects
// of changes that the state lacks. The result replaces the store's state, unless a step fails.
func (s *Store) rewriteAll(floor uint64, changes map[Key][]byte, visit func(t *txn, old *Object) error) error {
	current := s.state.Load()
	t := current.txn(s.schema, s.cache, current.index)
	t.revision = max(t.revision, floor)
	for old := range current.objects.WithPrefix(nil) {
		if err := visit(t, old); err != nil {
			return err
		}
	}
	exists := func(key Key) bool {
		_, found := current.objects.Get(key)
		return found
	}
	for _, key := range addedKeys(changes, exists) {
		t.revision++
		o, err := t.object(key, changes[key], t.revision)
		if err != nil {
			return err
		}
		t.put(nil, o)
	}
	next, _ := t.commit() // the second result is the dropped outcomes, not an error
	s.reset(next, byRestore)
	return nil
}

// rewrite replaces an object with the stored form raw, at the next revision.
func (t *txn) rewrite(old *Object, raw []byte) error {
	t.revision++
	o, err := t.object(old.Key, raw, t.revision)
	if err != nil {
		return err
	}
	t.put(old, o)
	return nil
}

// Staged returns the ID of the restore whose snapshot is staged, or "".
func (v View) Staged() string {
	if v.s.staged == nil {
		return ""
	}
	return v.s.staged.id
}

// Unstaged returns the view without its staged snapshot. A backup stores this view.
func (v View) Unstaged() View {
	bare := *v.s
	bare.staged = nil
	return View{&bare}
}
