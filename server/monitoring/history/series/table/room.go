package table

import (
	"cmp"
	"slices"
)

const (
	// MaxBytes bounds a Table.
	MaxBytes = 12 << 20
	// recordsBytes leaves room for maps and lists that do not shrink.
	recordsBytes = MaxBytes - 1<<20
	nodesReserve = recordsBytes / 3
	// recordOverhead covers a record's struct, its objects and its entries in maps and lists.
	recordOverhead = 640
)

// room decides which subjects have a record.
type room struct {
	records map[string]*record
	bytes   int
	groups  map[string]*group // by namespace; nodes have ""
	largest *group            // nil after a change
	// dead and pods name the next victims, the last first. A name is stale if its record is gone, or is alive again.
	dead, pods []string
	deadBefore int // a round
	// lost says that a subject was dropped or rejected in this round. With lostParts, a part of a sum may be among the losses.
	lost, lostParts bool
}

// group has a namespace's records without those of pods, the youngest last.
type group struct {
	records []*record
	bytes   int
}

// cost is a record's memory. The allocator rounds the rings up.
func cost(name string, s *shape) int { return s.bytes()*13/12 + 2*len(name) + recordOverhead }

func (m *room) group(namespace string) *group {
	if g := m.groups[namespace]; g != nil {
		return g
	}
	if namespace == "" {
		return &group{bytes: -nodesReserve}
	}
	return &group{}
}

func (m *room) insert(r *record) {
	m.records[r.Name] = r
	m.bytes += cost(r.Name, r.shape)
	if r.shape.hourOnly {
		m.pods = append(m.pods, r.Name)
		return
	}
	r.sum.partial = m.lostParts
	g := m.group(r.namespace())
	g.records = append(g.records, r)
	g.bytes += cost(r.Name, r.shape)
	m.groups[r.namespace()] = g
	m.largest = nil
}

func (m *room) remove(r *record) {
	delete(m.records, r.Name)
	m.bytes -= cost(r.Name, r.shape)
	if r.shape.hourOnly {
		return
	}
	g := m.groups[r.namespace()]
	g.records = slices.DeleteFunc(g.records, func(other *record) bool { return other == r })
	g.bytes -= cost(r.Name, r.shape)
	m.largest = nil
	if len(g.records) == 0 {
		delete(m.groups, r.namespace())
	}
}

// rank lists the victims after a round.
func (m *room) rank(round int) {
	m.dead = nil
	m.pods = nil
	m.deadBefore = round
	for name, r := range m.records {
		if r.round < round {
			m.dead = append(m.dead, name)
		}
		if r.shape.hourOnly {
			m.pods = append(m.pods, name)
		}
	}
	slices.SortFunc(m.dead, func(x, y string) int {
		a := m.records[x]
		b := m.records[y]
		return cmp.Or(cmp.Compare(b.shape.minutes(), a.shape.minutes()), cmp.Compare(b.Minute, a.Minute))
	})
}

// makeRoom drops records for a new subject, and reports whether that subject fits.
func (m *room) makeRoom(name, namespace string, s *shape) bool {
	need := cost(name, s)
	for m.bytes+need > recordsBytes {
		m.lost = true
		victim := m.pop(&m.dead, func(r *record) bool { return r.round < m.deadBefore })
		if victim == nil && !s.hourOnly {
			victim = m.pop(&m.pods, func(*record) bool { return true })
			if victim == nil {
				victim = m.ofLargest(m.group(namespace).bytes + need)
				m.lostParts = true
			}
		}
		if victim == nil {
			return false
		}
		m.remove(victim)
	}
	return true
}

func (m *room) pop(names *[]string, loses func(*record) bool) *record {
	for i, name := range slices.Backward(*names) {
		*names = (*names)[:i]
		if r := m.records[name]; r != nil && loses(r) {
			return r
		}
	}
	return nil
}

// ofLargest returns the youngest record of the largest group, if that group keeps at least rival bytes.
// That condition keeps two namespaces from evicting each other's records in turn.
func (m *room) ofLargest(rival int) *record {
	if m.largest == nil {
		for _, g := range m.groups {
			if m.largest == nil || g.bytes > m.largest.bytes {
				m.largest = g
			}
		}
	}
	if r := m.largest.records[len(m.largest.records)-1]; m.largest.bytes-cost(r.Name, r.shape) >= rival {
		return r
	}
	return nil
}
