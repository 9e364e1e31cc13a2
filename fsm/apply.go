package fsm

import (
	"bytes"
	"maps"
	"slices"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// Apply executes the command in data, which is the log entry at index. It returns one Result for each op, or a single
// Result for a Stage or a Replace. An error means that the entry cannot be decoded: the log is corrupt, and the process
// must exit.
func (s *Store) Apply(index uint64, data []byte) ([]Result, error) {
	if isRestoreCommand(data) {
		return s.applyRestore(index, data)
	}
	c, err := DecodeCommand(data)
	if err != nil {
		return nil, err
	}
	if seededbugs.On(seededbugs.MapOrder) {
		c.Ops = shuffled(c.Ops)
	}

	t := s.state.Load().txn(s.schema, s.cache, index)
	t.known = s.known
	results := make([]Result, len(c.Ops))
	var events []Event
	for i, op := range c.Ops {
		var ev *Event
		// An op that fails reports that in its Result, and does not stop the later ops.
		results[i], ev = t.apply(op)
		if ev != nil {
			ev.User = op.User
			events = append(events, *ev)
		}
	}
	if n := len(events); n > 1 && seededbugs.On(seededbugs.LostEvent) {
		events = events[:n-1]
	} else if n > 1 && seededbugs.On(seededbugs.DuplicateEvent) {
		events = append(events, events[n-1])
	}

	next, forgotten := t.commit()
	s.publish(next, events, t.recorded, forgotten)
	for i, r := range results {
		if r.Earlier != nil {
			results[i].Object = s.objectAfter(*r.Earlier) // nil if that revision is no longer kept
		}
	}
	return results, nil
}

// apply executes one op, unless its request already has an outcome. The event is nil if nothing changed.
func (t *txn) apply(op Op) (Result, *Event) {
	if r, decided := t.earlierResult(op); decided {
		return r, nil
	}
	r, ev := t.change(op)
	t.record(op, r)
	return r, ev
}

// change checks the op's preconditions and, if they hold, changes the object.
func (t *txn) change(op Op) (Result, *Event) {
	old, exists := t.objects.Get(op.Key())
	if r, failed := checkPreconditions(op, old, exists); failed {
		return r, nil
	}
	switch op.Verb {
	case Create, Update:
		if exists && bytes.Equal(old.Raw, op.Raw) {
			return Result{Object: old}, nil // as in Kubernetes, an update that changes nothing keeps its revision
		}
		o, err := t.object(op.Key(), op.Raw, t.revision+1)
		if err != nil {
			return Result{Err: err}, nil
		}
		growth := o.footprint() - old.footprint()
		if growth > 0 && !t.schema.fits(t.size+growth, o) {
			return Result{Err: ErrFull}, nil
		}
		if seededbugs.On(seededbugs.DoubleApply) && op.Verb == Update && op.IfRevision == 0 {
			t.revision++
		}
		t.revision++
		t.put(old, o)
		return Result{Object: o}, changeEvent(old, o)
	case Delete:
		return t.delete(op, old)
	default:
		return Result{}, nil // a Void op has no effect besides its recorded outcome
	}
}

func (t *txn) delete(op Op, old *Object) (Result, *Event) {
	raw := old.Raw
	if len(op.Raw) > 0 {
		raw = op.Raw
	}
	last, err := t.object(op.Key(), raw, t.revision+1)
	if err != nil {
		return Result{Err: err}, nil
	}
	t.revision++
	t.remove(old)
	return Result{Object: last}, &Event{Type: Deleted, Object: last, Prev: old}
}

func changeEvent(old, o *Object) *Event {
	if old == nil {
		return &Event{Type: Added, Object: o}
	}
	return &Event{Type: Modified, Object: o, Prev: old}
}

// checkPreconditions returns the failed Result and true if the op cannot be applied to the stored object.
func checkPreconditions(op Op, old *Object, exists bool) (Result, bool) {
	switch {
	case op.Verb == Void && op.Request.ID != (RequestID{}):
		return Result{}, false
	case op.Verb < Create || op.Verb > Delete:
		return Result{Err: ErrUndecodable}, true
	case op.Verb == Create && exists:
		return Result{Object: old, Err: ErrExists}, true
	case op.Verb == Create:
		return Result{}, false
	case !exists:
		return Result{Err: ErrNotFound}, true
	case op.IfUID != "" && op.IfUID != string(old.Value.GetUID()),
		op.IfRevision != 0 && op.IfRevision != old.Revision && !seededbugs.On(seededbugs.SkippedPrecondition):
		return Result{Object: old, Err: ErrConflict}, true
	}
	return Result{}, false
}

// shuffled returns ops in a map's random iteration order. It implements the seeded bug MapOrder.
func shuffled(ops []Op) []Op {
	set := map[int]Op{}
	for i, op := range ops {
		set[i] = op
	}
	return slices.Collect(maps.Values(set))
}
