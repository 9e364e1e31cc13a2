package fsm

// Fork returns a private store that begins with the objects of s. It copies no object, and neither store sees the
// other's later changes. The fork refuses with ErrFull to grow by more than about growth bytes.
func Fork(s *Store, eventCap int, growth int64) *Store {
	now := *s.state.Load()
	// both stores would append to the same slices
	now.outcomes = outcomes{}
	now.staged = nil
	schema := *s.schema
	schema.maxState = min(schema.maxState, (now.size+growth)/(reserved-1)*reserved)
	fork := New(&schema, eventCap, EventBytes(growth), EncodingBytes(0))
	fork.floor = now.revision
	fork.state.Store(&now)
	return fork
}
