package fsm

// Essential reports whether a write may use the reserve of a full state. v is the new object.
type Essential func(op Op, v Value) bool

// Reserving returns a copy of the schema with a rule for who may use the reserve. Apply does not use the rule, so it may
// differ between servers.
func (s *Schema) Reserving(essential Essential) *Schema {
	reserving := *s
	reserving.essential = essential
	return &reserving
}

// essentialReserveDivisor sets aside 1/32 of the size limit for essential writes, in addition to the reserve for deletions.
const essentialReserveDivisor = 32

// ordinaryLimit bounds the state for writes that are not essential.
func (s *Schema) ordinaryLimit() int64 {
	limit := s.maxState - s.maxState/deletionReserveDivisor
	if s.essential != nil {
		limit -= s.maxState / essentialReserveDivisor
	}
	return limit
}

// Refuses returns ErrFull, keyed by position in ops, for each op that would use the reserve without being essential. The map
// is nil if no op is rejected. The leader calls Refuses before it proposes the ops, so all servers apply the same log, whatever
// their version. The reserve is larger than all proposals that can be in flight.
func Refuses(s *Store, ops []Op) (rejected map[int]error) {
	current := s.state.Load()
	limit := s.schema.ordinaryLimit()
	size := current.size
	for i, op := range ops {
		storesObject := op.Verb == Create || op.Verb == Update
		if s.schema.essential == nil || !storesObject {
			continue
		}
		// Assume at first that the object is new. The old object is looked up only if that would exceed the limit.
		growth := (&Object{Raw: op.Raw}).footprint()
		if size+growth > limit {
			old, exists := current.objects.Get(op.Key())
			if _, failed := checkPreconditions(op, old, exists); failed {
				continue // Apply will report the failed precondition, which is the more useful error
			}
			growth -= old.footprint()
			if growth > 0 && size+growth > limit && !s.schema.mayUseReserve(op) {
				if rejected == nil {
					rejected = map[int]error{}
				}
				rejected[i] = ErrFull
				continue
			}
		}
		size += max(growth, 0)
	}
	return rejected
}

// mayUseReserve reports whether the op is essential or its object is being deleted. It is also true for an op that cannot
// be decoded, because Apply rejects that op with a more useful error.
func (s *Schema) mayUseReserve(op Op) bool {
	r, ok := s.resources[Family(op.Resource)]
	if !ok {
		return true
	}
	v, err := r.Decode(op.Raw)
	return err != nil || v.GetDeletionTimestamp() != nil || s.essential(op, v)
}
