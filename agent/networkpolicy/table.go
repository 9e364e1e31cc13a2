//go:build linux

package networkpolicy

import (
	"fmt"
	"math"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"

	"github.com/holt-project/holt/internal/netpolicy"
)

// TableName names the nftables table.
const TableName = "holt-policy"

var tableHeader = &nftables.Table{Family: nftables.TableFamilyINet, Name: TableName}

// object is a chain or a set. A chain never changes: its name follows from its content. An object lives while a rule or
// an element refers to it.
type object struct {
	name string
	refs int

	chain *nftables.Chain
	rules []exprs
	uses  []*object

	set       *nftables.Set
	elements  map[string]*object // the chain of a map's element, or nil
	intervals []nftables.SetElement
}

func (o *object) rule(parts ...exprs) { o.rules = append(o.rules, slices.Concat(parts...)) }

// use keeps the other object for as long as this chain lives.
func (o *object) use(other *object) *object {
	other.refs++
	o.uses = append(o.uses, other)
	return other
}

// table is the desired content of the nftables table, and its difference from the kernel's.
type table struct {
	objects map[string]*object
	removed func(*object)

	installed bool // the kernel has the table, except for the pending changes below
	added     map[*object]bool
	released  []*object
	before    map[elementID]elementState
}

type elementID struct {
	set *object
	key string
}

type elementState struct {
	present bool
	chain   *object
}

func newTable() *table {
	return &table{objects: map[string]*object{}, added: map[*object]bool{}, before: map[elementID]elementState{}}
}

// object returns the object of this name. build completes a new object.
func (t *table) object(name string, build func(*object)) *object {
	o := t.objects[name]
	if o == nil {
		o = &object{name: name}
		t.objects[name] = o
		t.added[o] = true
		build(o)
	}
	return o
}

func (t *table) chain(name string, build func(*object)) *object {
	return t.object(name, func(o *object) {
		o.chain = &nftables.Chain{Table: tableHeader, Name: name}
		build(o)
	})
}

func (t *table) baseChain(name string, hook *nftables.ChainHook, build func(*object)) {
	c := t.chain(name, build).chain
	c.Type = nftables.ChainTypeFilter
	c.Hooknum = hook
	c.Priority = nftables.ChainPriorityRef(*nftables.ChainPriorityFilter - 5)
}

func (t *table) set(name string, fields ...field) *object {
	return t.object(name, func(o *object) {
		// The ID is arbitrary, because the kernel finds the set by name. Without one, the library would allocate an ID
		// from a global counter that has no lock.
		o.set = &nftables.Set{Table: tableHeader, Name: name, ID: 1, KeyType: fields[0].kind}
		o.elements = map[string]*object{}
		var kinds []nftables.SetDatatype
		for _, f := range fields {
			kinds = append(kinds, f.kind)
		}
		if len(kinds) > 1 {
			o.set.KeyType = nftables.MustConcatSetType(kinds...)
		} else if kinds[0] == nftables.TypeIFName {
			o.set.KeyByteOrder = binaryutil.NativeEndian // or nft prints empty names
		}
	})
}

func (t *table) verdictMap(name string, fields ...field) *object {
	o := t.set(name, fields...)
	o.set.IsMap = true
	o.set.DataType = nftables.TypeVerdict
	return o
}

// intervals returns the set of the family's ranges, or nil if the family has no range. The set never changes.
func (t *table) intervals(f *family, all netpolicy.AddrRanges) *object {
	own := slices.DeleteFunc(slices.Clone(all), func(r netpolicy.AddrRange) bool { return familyOf(r.First) != f })
	if len(own) == 0 {
		return nil
	}
	o := t.set("blocks"+f.suffix+"_"+netpolicy.Digest(fmt.Sprint(own)), f.source)
	if o.set.Interval {
		return o
	}
	o.set.Interval = true
	for _, r := range own {
		o.intervals = append(o.intervals, nftables.SetElement{Key: r.First.AsSlice()})
		if end := r.Last.Next(); end.IsValid() {
			o.intervals = append(o.intervals, nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true})
		}
	}
	return o
}

// portIntervals returns the set of the ranges. The set never changes.
func (t *table) portIntervals(all []netpolicy.PortRange) *object {
	o := t.set("ports_"+netpolicy.Digest(fmt.Sprint(all)), serverPort)
	if o.set.Interval {
		return o
	}
	o.set.Interval = true
	for _, r := range all {
		o.intervals = append(o.intervals, nftables.SetElement{Key: portBytes(r.First)})
		if r.Last < math.MaxUint16 {
			o.intervals = append(o.intervals, nftables.SetElement{Key: portBytes(r.Last + 1), IntervalEnd: true})
		}
	}
	return o
}

// keep adds an element to a set, or removes an element from a set or map.
func (t *table) keep(set *object, key string, present bool) {
	t.change(elementID{set, key}, elementState{present: present})
}

// put lets an element of a map jump to the chain.
func (t *table) put(set *object, key string, chain *object) {
	chain.refs++
	t.change(elementID{set, key}, elementState{true, chain})
}

func (id elementID) state() elementState {
	chain, present := id.set.elements[id.key]
	return elementState{present, chain}
}

func (t *table) change(id elementID, now elementState) {
	old := id.state()
	if _, noted := t.before[id]; !noted && !t.added[id.set] {
		t.before[id] = old
	}
	if old.chain != nil {
		t.released = append(t.released, old.chain)
	}
	id.set.elements[id.key] = now.chain
	if !now.present {
		delete(id.set.elements, id.key)
	}
}

// collect removes the objects that nothing refers to. It returns the ones that exist in the kernel, in an order that is
// safe for deletion: each comes before the objects that it uses.
func (t *table) collect() (garbage []*object) {
	for i := 0; i < len(t.released); i++ {
		o := t.released[i]
		o.refs--
		if o.refs > 0 {
			continue
		}
		if !t.added[o] {
			garbage = append(garbage, o)
		}
		delete(t.added, o)
		delete(t.objects, o.name)
		t.removed(o)
		t.released = append(t.released, o.uses...)
	}
	t.released = nil
	return garbage
}
