package dra

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
)

// The resources, as the store names them.
const (
	Claims     = "resourceclaims.resource.k8s.io"
	Slices     = "resourceslices.resource.k8s.io"
	Classes    = "deviceclasses.resource.k8s.io"
	TaintRules = "devicetaintrules.resource.k8s.io"
)

// anyNode stands for the node of a slice that several nodes may reach.
const anyNode = ""

type poolID struct{ driver, name string }

// pool holds the slices of a pool of devices, and the allocations of its devices.
type pool struct {
	slices      map[string]*resourcev1.ResourceSlice
	allocations map[fsm.Key]*resourcev1.AllocationResult
}

// Inventory holds the cluster's devices and their allocations.
type Inventory struct {
	view fsm.View
	now  time.Time

	extended    map[corev1.ResourceName]string // the DeviceClass of each extended resource
	slices      map[string]*resourcev1.ResourceSlice
	allocations map[fsm.Key]*resourcev1.AllocationResult // by claim, stored or drafted
	pools       map[poolID]*pool
	reach       map[string]map[poolID]int // the number of slices, by node

	drafts   map[fsm.Key]*draft
	searches searches
}

// Load reads the inventory from a view.
func Load(v fsm.View, limits Limits) *Inventory {
	inv := &Inventory{view: v, extended: extendedResources(v), slices: map[string]*resourcev1.ResourceSlice{},
		allocations: map[fsm.Key]*resourcev1.AllocationResult{}, pools: map[poolID]*pool{}, reach: map[string]map[poolID]int{},
		drafts: map[fsm.Key]*draft{}, searches: newSearches(limits)}
	for _, resource := range []string{Slices, Claims} {
		for o := range v.List(resource, "") {
			inv.Read(o.Key)
		}
	}
	return inv
}

// Begin starts a plan. freed reports whether the last plan has left devices free, by a deallocation or by a failed write.
// resume reports whether a Search that was not ready should be repeated.
func (inv *Inventory) Begin(v fsm.View, now time.Time) (freed, resume bool) {
	inv.view = v
	inv.now = now
	for k, d := range inv.drafts {
		if !d.continues(get[*resourcev1.ResourceClaim](v, k)) {
			delete(inv.drafts, k)
			if inv.Read(k) {
				freed = true
			}
		}
	}
	return freed, inv.searches.begin(now)
}

// Read updates the inventory from the view's object at k, and reports whether that may make more devices available.
func (inv *Inventory) Read(k fsm.Key) bool {
	switch k.Resource {
	case Claims:
		if inv.drafts[k] != nil {
			return false
		}
		var allocation *resourcev1.AllocationResult
		if c := get[*resourcev1.ResourceClaim](inv.view, k); c != nil {
			allocation = c.Status.Allocation
		}
		return inv.setAllocation(k, allocation)
	case Slices:
		inv.setSlice(k.Name, get[*resourcev1.ResourceSlice](inv.view, k))
	case Classes:
		inv.extended = extendedResources(inv.view)
		inv.searches.forget(anyNode)
	case TaintRules:
		inv.searches.forget(anyNode)
	}
	return true
}

// NodeChanged drops the search results for a node whose labels or resources have changed.
func (inv *Inventory) NodeChanged(name string) { inv.searches.forget(name) }

// setAllocation replaces a claim's allocation, and reports whether that frees devices.
func (inv *Inventory) setAllocation(k fsm.Key, next *resourcev1.AllocationResult) (freed bool) {
	old := inv.allocations[k]
	if old != nil && next != nil && equality.Semantic.DeepEqual(old.Devices.Results, next.Devices.Results) {
		return false
	}
	if old != nil {
		delete(inv.allocations, k)
		for _, r := range old.Devices.Results {
			inv.change(poolID{r.Driver, r.Pool}, func(p *pool) { delete(p.allocations, k) })
		}
	}
	if next != nil {
		inv.allocations[k] = next
		for _, r := range next.Devices.Results {
			inv.change(poolID{r.Driver, r.Pool}, func(p *pool) { p.allocations[k] = next })
		}
	}
	return old != nil
}

func (inv *Inventory) setSlice(name string, next *resourcev1.ResourceSlice) {
	if old := inv.slices[name]; old != nil {
		delete(inv.slices, name)
		inv.change(poolOf(old), func(p *pool) { delete(p.slices, name) })
		inv.count(old, -1)
	}
	if next != nil {
		inv.slices[name] = next
		inv.change(poolOf(next), func(p *pool) { p.slices[name] = next })
		inv.count(next, 1)
	}
}

// count adds a slice to the pools that its node reaches, or removes it if n is -1.
func (inv *Inventory) count(s *resourcev1.ResourceSlice, n int) {
	node := nodeOf(s)
	id := poolOf(s)
	inv.searches.forget(node)
	if inv.reach[node] == nil {
		inv.reach[node] = map[poolID]int{}
	}
	inv.reach[node][id] += n
	if inv.reach[node][id] == 0 {
		delete(inv.reach[node], id)
	}
	if len(inv.reach[node]) == 0 {
		delete(inv.reach, node)
	}
}

// change edits a pool, and drops the search results for the nodes that reach it.
func (inv *Inventory) change(id poolID, edit func(*pool)) {
	p := inv.pools[id]
	if p == nil {
		p = &pool{slices: map[string]*resourcev1.ResourceSlice{}, allocations: map[fsm.Key]*resourcev1.AllocationResult{}}
		inv.pools[id] = p
	}
	edit(p)
	if len(p.slices)+len(p.allocations) == 0 {
		delete(inv.pools, id)
	}
	if len(inv.searches.by) > 0 {
		for _, s := range p.slices {
			inv.searches.forget(nodeOf(s))
		}
	}
}

func poolOf(s *resourcev1.ResourceSlice) poolID { return poolID{s.Spec.Driver, s.Spec.Pool.Name} }
func nodeOf(s *resourcev1.ResourceSlice) string { return ptr.Deref(s.Spec.NodeName, anyNode) }

// get returns the stored object, or nil.
func get[T fsm.Value](v fsm.View, k fsm.Key) (obj T) {
	if o, ok := v.Get(k); ok {
		obj = o.Value.(T)
	}
	return obj
}
