package fsm

// Stats says how much a store holds at one moment.
type Stats struct {
	Revision, Index uint64
	// Objects is their number, ObjectBytes an estimate of what they take.
	Objects     int
	ObjectBytes int64
	// LimitBytes bounds ObjectBytes for ordinary writes.
	LimitBytes int64
	// Events are those kept for watchers, EventBytes what only they keep in memory.
	Events     int
	EventBytes int64
	// Encodings are the cached ones, EncodingBytes what they take.
	Encodings     int
	EncodingBytes int64
}

// Stats counts what the store holds. It takes the store's locks for as long as it takes to read a few numbers.
func (s *Store) Stats() Stats {
	v := s.state.Load()
	st := Stats{Revision: v.revision, Index: v.index, Objects: v.objects.Len(), ObjectBytes: v.size, LimitBytes: s.schema.ordinaryLimit()}
	st.Encodings, st.EncodingBytes = s.cache.stats()
	s.mu.Lock()
	defer s.mu.Unlock()
	st.EventBytes = s.kept
	for _, l := range s.logs {
		st.Events += len(l.events)
	}
	return st
}

// EncodedBytes estimates the view's snapshot before compression. The estimate leaves out a restore that is staged as
// compressed pieces, and complete is false then.
func (v View) EncodedBytes() (n int64, complete bool) {
	if staged := v.s.staged; staged != nil && staged.objects != nil {
		return (v.s.size + staged.objects.state.size) / footprintFactor, true
	}
	return v.s.size / footprintFactor, v.s.staged == nil
}

func (c *encodingCache) stats() (count int, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.ring), c.size
}
