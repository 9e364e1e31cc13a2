package encryption

import "sync/atomic"

// Holder holds the ring that a process currently uses.
type Holder struct{ ring atomic.Pointer[Ring] }

// NewHolder returns a Holder that starts with r.
func NewHolder(r Ring) *Holder {
	h := new(Holder)
	h.Swap(r)
	return h
}

// Ring returns the current ring.
func (h *Holder) Ring() Ring { return *h.ring.Load() }

// Swap makes r the current ring.
func (h *Holder) Swap(r Ring) { h.ring.Store(&r) }
