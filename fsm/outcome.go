package fsm

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"
)

// MaxOutcomes is how many requests a store remembers. It is a constant because all servers must forget the same ones.
const MaxOutcomes = 16384

// RequestID names one request of a client, however often it is sent from server to server. It is random.
type RequestID [16]byte

// requestIDHead is the CBOR head of a byte string of 16 bytes.
const requestIDHead = 0x50

// UnmarshalCBOR takes exactly 16 bytes: the library would fill up or cut off others.
func (id *RequestID) UnmarshalCBOR(data []byte) error {
	if len(data) != 1+len(id) || data[0] != requestIDHead {
		return errors.New("a request ID is a string of 16 bytes")
	}
	copy(id[:], data[1:])
	return nil
}

// Request identifies the client's request that an op carries out.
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
	recent    []Outcome // in order of Index; append-only storage that versions share
	forgotten uint64    // Index of the newest that is no longer in recent
}

// add returns a new version with more appended, and the oldest outcomes that it dropped to stay within MaxOutcomes.
func (o outcomes) add(more []Outcome) (next outcomes, gone []Outcome) {
	next = o
	next.recent = append(next.recent, more...)
	if n := len(next.recent) - MaxOutcomes; n > 0 {
		gone = next.recent[:n]
		next.forgotten = gone[n-1].Index
		next.recent = next.recent[n:]
	}
	return next, gone
}

func (c *checksum) toggleOutcome(o Outcome) {
	numbers := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, o.Revision), o.Index)
	c.toggle([]byte("outcome\x00"), o.ID[:], []byte{byte(o.Verb)}, numbers, objectKey(o.Key))
}

// earlier returns the op's result and true if its request was decided before, or may have been forgotten.
func (t *txn) earlier(op Op) (Result, bool) {
	id := op.Request.ID
	if id == (RequestID{}) {
		return Result{}, false
	}
	was, ok := t.done[id]
	if !ok {
		was, ok = t.known[id]
	}
	switch {
	case ok && was.Verb != Void:
		return Result{Earlier: &was}, true
	case ok && op.Verb != Void:
		return Result{Err: ErrVoid}, true
	case ok:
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

// recall returns the object that an outcome speaks of, or nil if it is known no longer.
func (s *Store) recall(o Outcome) *Object {
	if now, ok := s.View().Get(o.Key); ok && now.Revision == o.Revision {
		return now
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
