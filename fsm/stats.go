package fsm

// Stats describes how much a store holds at one moment.
type Stats struct {
	Revision, Index uint64
	// Objects is the number of objects, and ObjectBytes their estimated memory.
	Objects     int
	ObjectBytes int64
	// LimitBytes bounds ObjectBytes for ordinary writes.
	LimitBytes int64
	// Events is the number of events kept for watchers. EventBytes is the memory that only these events keep alive.
	Events     int
	EventBytes int64
	// Encodings is the number of cached encodings, and EncodingBytes their memory.
	Encodings     int
	EncodingBytes int64
}

// Stats returns the store's counts and sizes. It holds the store's locks only to read a few numbers.
func (s *Store) Stats() Stats {
	v := s.state.Load()
	st := Stats{
		Revision:    v.revision,
		Index:       v.index,
		Objects:     v.objects.Len(),
		ObjectBytes: v.size,
		LimitBytes:  s.schema.ordinaryLimit(),
	}
	st.Encodings, st.EncodingBytes = s.cache.stats()
	s.mu.Lock()
	defer s.mu.Unlock()
	st.EventBytes = s.usedEventBytes
	for _, l := range s.logs {
		st.Events += len(l.events)
	}
	return st
}

// EncodedBytes estimates the size of the view's snapshot before compression. The estimate leaves out a restore that is
// staged as compressed pieces, in which case complete is false.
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
