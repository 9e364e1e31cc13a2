package fsm

// Fork returns a private store that starts with the objects of s. It copies no object, and neither store sees the other's
// later changes. Once the fork has grown by about growth bytes, it rejects further growth with ErrFull.
func Fork(s *Store, eventCap int, growth int64) *Store {
	current := *s.state.Load()
	// Drop the outcomes and the staged restore, because both stores would append to the same slices.
	current.outcomes = outcomes{}
	current.staged = nil

	// Choose the limit so that the desired size remains after the reserve for deletions is subtracted.
	limit := (current.size + growth) / (deletionReserveDivisor - 1) * deletionReserveDivisor
	schema := *s.schema
	schema.maxState = min(schema.maxState, limit)

	fork := New(&schema, eventCap, EventBytes(growth), EncodingBytes(0))
	fork.floor = current.revision
	fork.state.Store(&current)
	return fork
}
