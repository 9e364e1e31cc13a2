package admission

import (
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/objects/tenants"
	"github.com/holt-project/holt/server/objects/writepath"
)

// NamespaceLimits returns the step that rejects a write that raises an amount beyond the namespace's limit, or beyond its
// share of the node ports. It also checks the annotations that change the limits. It is Chain.Limits.
//
// A write's growth is reserved until the write is decided, so concurrent writes never exceed a limit together. A write
// counts twice between its commit and its Decide, so a concurrent write near the limit may be rejected too early. A write of
// unknown outcome loses its reservation, and may exceed a limit by its own amount.
func NamespaceLimits(store Viewer) Step {
	return (&namespaceLimits{store: store, reserved: map[namespaceSum]int64{}}).step
}

type namespaceLimits struct {
	store Viewer

	mu       sync.Mutex
	reserved map[namespaceSum]int64
}

type namespaceSum struct {
	namespace string
	limit     *limits.Limit
}

// growth is what a write adds to one amount. before is the old object's amount.
type growth struct {
	limit         *limits.Limit
	before, added int64
}

func (n *namespaceLimits) step(_ context.Context, a *Attributes) error {
	if ns, ok := a.Object.(*corev1.Namespace); ok {
		return checkLimitAnnotations(a, ns)
	}
	if !a.Kind.Namespaced || a.Object == nil || writepath.Removable(a.Object) {
		return nil
	}
	if protected.Locked(a.Kind.Key(a.Namespace, name(a))) { // a full kube-system must not prevent a revocation
		return nil
	}
	if _, pod := a.Object.(*corev1.Pod); pod && a.Subresource == "status" { // a node only reports what has already happened
		return nil
	}
	grown, err := growthOf(a)
	if err != nil || len(grown) == 0 {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.check(a.Namespace, grown); err != nil {
		return a.Forbid(err)
	}
	n.reserve(a.Namespace, grown, 1)
	a.OnDecided(func(Outcome) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.reserve(a.Namespace, grown, -1)
	})
	return nil
}

// growthOf returns the amounts that the write raises.
func growthOf(a *Attributes) (grown []growth, err error) {
	resource := a.Kind.StoredAs()
	record := func(l *limits.Limit, count func(fsm.Value) int64) {
		var before int64
		if a.Old != nil {
			before = count(a.Old)
		}
		if added := count(a.Object) - before; added > 0 {
			grown = append(grown, growth{l, before, added})
		}
	}
	for _, l := range limits.Counting(resource) {
		record(l, func(v fsm.Value) int64 { return l.Count(v) })
	}
	if a.Subresource != "" { // a full namespace must still accept status updates and scaling down
		return grown, nil
	}
	// The callback cannot return an error, so it sets err. The caller must then ignore grown.
	record(limits.BytesOf(resource), func(v fsm.Value) int64 {
		size, sizeErr := a.Kind.EncodedSize(v)
		if sizeErr != nil {
			err = sizeErr
		}
		return int64(size) + limits.ObjectOverhead
	})
	return grown, err
}

// check reads the store under mu, so the view shows every write whose reservation has ended.
func (n *namespaceLimits) check(name string, grown []growth) error {
	v := n.store.View()
	var annotations map[string]string
	if ns, ok := namespace(v, name); ok {
		annotations = ns.GetAnnotations()
	}
	for _, g := range grown {
		total := g.before + g.added
		if !g.limit.PerObject {
			total = v.Sum(name, g.limit.Name) + n.reserved[namespaceSum{name, g.limit}] + g.added
		}
		if maximum := g.limit.In(annotations); total > maximum {
			return g.limit.Exceeded(name, total, maximum)
		}
		if g.limit == limits.NodePorts {
			if err := n.checkNodePortShare(v, name, g.added); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkNodePortShare rejects node ports that are kept for other namespaces. The caller holds mu.
func (n *namespaceLimits) checkNodePortShare(v fsm.View, name string, added int64) error {
	usedBy := func(namespace string) int64 {
		return v.Sum(namespace, limits.NodePorts.Name) + n.reserved[namespaceSum{namespace, limits.NodePorts}]
	}
	size := int64(DefaultNodePorts.Last-DefaultNodePorts.First) + 1
	pool := limits.Pool{Size: size, Free: size, Used: func() int64 { return usedBy(name) }}
	for o := range v.List("namespaces", "") {
		pool.Free -= usedBy(o.Name)
	}
	return limits.NodePortShare.Check(tenants.Of(v, name), pool, added)
}

// reserve adds the growth to the reservations if sign is 1, and releases it if sign is -1. The caller holds mu.
func (n *namespaceLimits) reserve(name string, grown []growth, sign int64) {
	for _, g := range grown {
		key := namespaceSum{name, g.limit}
		n.reserved[key] += sign * g.added
		if n.reserved[key] == 0 {
			delete(n.reserved, key)
		}
	}
}

// checkLimitAnnotations validates new and changed annotations. Stored ones may stay, because a newer release may have
// written them before a rollback.
func checkLimitAnnotations(a *Attributes, ns *corev1.Namespace) error {
	var stored map[string]string
	if a.Old != nil {
		stored = a.Old.GetAnnotations()
	}
	for key, value := range ns.Annotations {
		if old, ok := stored[key]; ok && old == value {
			continue
		}
		if err := limits.CheckAnnotation(key, value); err != nil {
			return a.Forbid(err)
		}
	}
	return nil
}
