package fsm

// Essential tells whether a write may use the reserve of a full state. v is the new object.
type Essential func(op Op, v Value) bool

// Reserving returns the schema with a rule for the reserve. Apply does not use the rule, so servers may differ in it.
func (s *Schema) Reserving(essential Essential) *Schema {
	reserving := *s
	reserving.essential = essential
	return &reserving
}

// essentialPart is the part of the bound that only essential writes may use. It lies below the part for deletions.
const essentialPart = 32

// ordinaryLimit bounds the state for writes that are not essential.
func (s *Schema) ordinaryLimit() int64 {
	limit := s.maxState - s.maxState/reserved
	if s.essential != nil {
		limit -= s.maxState / essentialPart
	}
	return limit
}

// Refuses returns ErrFull, by position, for each op that would take the reserve without being essential. The map is nil if no
// op is refused. The leader asks before it proposes the ops, so all servers apply the same log, whatever their version. The
// reserve is larger than all proposals that can be in flight.
func Refuses(s *Store, ops []Op) (refused map[int]error) {
	now := s.state.Load()
	limit := s.schema.ordinaryLimit()
	size := now.size
	for i, op := range ops {
		if s.schema.essential == nil || op.Verb != Create && op.Verb != Update {
			continue
		}
		grown := (&Object{Raw: op.Raw}).footprint()
		if size+grown > limit {
			old, exists := now.objects.Get(op.Key())
			if _, failed := precondition(op, old, exists); failed {
				continue // Apply gives the better reason
			}
			grown -= old.footprint()
			if grown > 0 && size+grown > limit && !s.schema.mayUseReserve(op) {
				if refused == nil {
					refused = map[int]error{}
				}
				refused[i] = ErrFull
				continue
			}
		}
		size += max(grown, 0)
	}
	return refused
}

// mayUseReserve is also true for an op that cannot be decoded, because Apply refuses it with the better reason.
func (s *Schema) mayUseReserve(op Op) bool {
	r, ok := s.resources[Family(op.Resource)]
	if !ok {
		return true
	}
	v, err := r.Decode(op.Raw)
	return err != nil || v.GetDeletionTimestamp() != nil || s.essential(op, v)
}
