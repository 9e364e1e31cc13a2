package fsm

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"
)

// MaxOutcomes is how many requests a store remembers. It is a constant because all servers must forget the same ones.
const MaxOutcomes = 16384

// RequestID is a random ID for one client request. It stays the same however often the request is forwarded or retried.
type RequestID [16]byte

// requestIDHead is the CBOR head of a byte string of 16 bytes.
const requestIDHead = 0x50

// UnmarshalCBOR accepts exactly 16 bytes. The library would pad or truncate a string of any other length.
func (id *RequestID) UnmarshalCBOR(data []byte) error {
	if len(data) != 1+len(id) || data[0] != requestIDHead {
		return errors.New("a request ID must be a string of 16 bytes")
	}
	copy(id[:], data[1:])
	return nil
}

// Request identifies the client's request that an op belongs to.
type Request struct {
	ID RequestID `cbor:"1,keyasint"`
	// Since is a log index from before the request was first proposed. If outcomes after this index have been forgotten, the
	// request may be a duplicate, and the op fails with ErrForgotten.
	Since uint64 `cbor:"2,keyasint,omitempty"`
}

// Outcome records the effect of an applied request.
type Outcome struct {
	ID   RequestID
	Verb Verb
	// Key and Revision identify the object after the change. They are zero for Void.
	Key
	Revision uint64
	// Index is the position in the log of the entry that carried the op.
	Index uint64
}

// outcomes holds the outcomes of the latest requests, for one immutable version of the state.
type outcomes struct {
	recent    []Outcome // ordered by Index; the array is append-only and shared between versions
	forgotten uint64    // the Index of the newest outcome that was dropped from recent
}

// add returns a new version with more appended, and the oldest outcomes that it dropped to stay within MaxOutcomes.
func (o outcomes) add(more []Outcome) (next outcomes, dropped []Outcome) {
	next = o
	next.recent = append(next.recent, more...)
	if n := len(next.recent) - MaxOutcomes; n > 0 {
		dropped = next.recent[:n]
		next.forgotten = dropped[n-1].Index
		next.recent = next.recent[n:]
	}
	return next, dropped
}

func (c *checksum) toggleOutcome(o Outcome) {
	numbers := binary.BigEndian.AppendUint64(nil, o.Revision)
	numbers = binary.BigEndian.AppendUint64(numbers, o.Index)
	c.toggle([]byte("outcome\x00"), o.ID[:], []byte{byte(o.Verb)}, numbers, objectKey(o.Key))
}

// earlierResult returns the op's result and true if the op must not be applied, because its request already has an outcome
// or is so old that the outcome may have been forgotten.
func (t *txn) earlierResult(op Op) (Result, bool) {
	id := op.Request.ID
	if id == (RequestID{}) {
		return Result{}, false
	}
	outcome, found := t.done[id]
	if !found {
		outcome, found = t.known[id]
	}
	switch {
	case found && outcome.Verb != Void: // the request was applied
		return Result{Earlier: &outcome}, true
	case found && op.Verb != Void: // the request was canceled
		return Result{Err: ErrVoid}, true
	case found: // the request is being canceled a second time
		return Result{}, true
	case op.Request.Since < t.outcomes.forgotten:
		return Result{Err: ErrForgotten}, true
	}
	return Result{}, false
}

// record remembers the op's outcome. A failed op changed nothing and is not remembered, so its request can be tried again.
func (t *txn) record(op Op, r Result) {
	if op.Request.ID == (RequestID{}) || r.Err != nil {
		return
	}
	o := Outcome{ID: op.Request.ID, Verb: op.Verb, Index: t.index}
	if r.Object != nil {
		o.Key = r.Object.Key
		o.Revision = r.Object.Revision
	}
	if t.done == nil {
		t.done = map[RequestID]Outcome{}
	}
	t.remember(o)
}

func (t *txn) remember(o Outcome) {
	t.done[o.ID] = o
	t.recorded = append(t.recorded, o)
}

// Outcome returns the outcome of a request that was applied and is still remembered. It scans all outcomes, so use it only for
// the rare repeated request. The Result of an op with the request's ID also has the object.
func (v View) Outcome(id RequestID) (Outcome, bool) {
	for _, o := range slices.Backward(v.s.outcomes.recent) {
		if o.ID == id {
			return o, o.Verb != Void
		}
	}
	return Outcome{}, false
}

// objectAfter returns the object as the outcome's op left it, or nil if neither the state nor the event log still has that
// revision.
func (s *Store) objectAfter(o Outcome) *Object {
	if current, ok := s.View().Get(o.Key); ok && current.Revision == o.Revision {
		return current
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	events := s.log(o.Resource).events
	i := sort.Search(len(events), func(i int) bool { return events[i].Object.Revision >= o.Revision })
	if i < len(events) && events[i].Object.Revision == o.Revision {
		return events[i].Object
	}
	return nil
}
