package garbage

import (
	"slices"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/objects/writepath"
)

// collector is the garbage collector. It uses the registry to look up owners by their kind.
type collector struct {
	kinds *kinds.Registry
	// deleted holds the UIDs of deleted custom objects that still have dependents. Their CRD may be deleted right after
	// them, and a reference to an unknown kind would otherwise keep the dependents forever.
	deleted map[string]bool
}

// New returns the controller over all kinds of the registry.
func New(reg *kinds.Registry) controllers.Controller {
	c := collector{reg, map[string]bool{}}
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{}
	for _, k := range reg.All() {
		watches[k.GroupResource().String()] = c.relatedKeys
	}
	watches[kinds.CustomObjects] = c.relatedKeys
	watches[kinds.Definitions] = c.keysForCRD
	return controllers.Controller{Name: "garbage-collector", Watches: watches, Plan: c.plan}
}

// keysForCRD is like relatedKeys, but also returns the objects whose owners are of the CRD's kind, because those owners
// can be looked up once the CRD exists.
func (c collector) keysForCRD(v fsm.View, o *fsm.Object) []fsm.Key {
	keys := c.relatedKeys(v, o)
	spec := &o.Value.(*apiextensionsv1.CustomResourceDefinition).Spec
	for d := range v.ByIndex("", kinds.ByOwnerKind, spec.Names.Kind+"."+spec.Group) {
		keys = append(keys, d.Key)
	}
	return keys
}

func hasDependents(v fsm.View, uid string) bool {
	for range v.ByIndex("", kinds.ByOwner, uid) {
		return true
	}
	return false
}

// relatedKeys returns the keys to plan when an object changes: the object itself, its terminating owners, and its
// dependents if it is gone or is being deleted in the foreground.
func (c collector) relatedKeys(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	if len(o.Value.GetOwnerReferences()) > 0 || o.Value.GetDeletionTimestamp() != nil {
		keys = append(keys, o.Key)
	}
	for _, ref := range o.Value.GetOwnerReferences() {
		if uid := string(ref.UID); c.deleted[uid] && !hasDependents(v, uid) {
			delete(c.deleted, uid)
		}
		if owner, _ := c.owner(v, o, ref); owner != nil && owner.Value.GetDeletionTimestamp() != nil {
			keys = append(keys, owner.Key)
		}
	}
	current, exists := v.Get(o.Key)
	gone := !exists || current.Value.GetUID() != o.Value.GetUID()
	if gone || deletingInForeground(current.Value) {
		for d := range v.ByIndex("", kinds.ByOwner, string(o.Value.GetUID())) {
			if !exists && fsm.Family(o.Resource) == kinds.CustomObjects {
				c.deleted[string(o.Value.GetUID())] = true
			}
			keys = append(keys, d.Key)
		}
	}
	return keys
}

func (c collector) plan(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
	var p controllers.Plan
	o, ok := v.Get(key)
	if !ok {
		return p
	}
	if o.Value.GetDeletionTimestamp() != nil {
		finalize(v, &p, o)
		return p
	}
	c.collect(v, &p, o)
	return p
}

// collect deletes an object if all of its owners are gone or are waiting for its deletion. If only some are, it removes
// the references to them.
func (c collector) collect(v fsm.View, p *controllers.Plan, o *fsm.Object) {
	refs := o.Value.GetOwnerReferences()
	if len(refs) == 0 {
		return
	}
	var liveOwners []metav1.OwnerReference
	ownerIsWaiting := false
	for _, ref := range refs {
		owner, known := c.owner(v, o, ref)
		switch {
		case owner != nil && deletingInForeground(owner.Value):
			ownerIsWaiting = true
		case owner != nil || !known:
			liveOwners = append(liveOwners, ref)
		}
	}
	switch {
	case len(liveOwners) == len(refs):
	case len(liveOwners) > 0, neverCollected(o.Key):
		p.Update(o.Resource, withOwners(o.Value, liveOwners))
	case ownerIsWaiting:
		deleteInForeground(v, p, o)
	default:
		p.Delete(o.Resource, o.Value)
	}
}

// neverCollected reports whether the object outlives its owners. That applies to the cluster's keys and revocations, and
// to the namespaces that the API does not allow to be deleted. Otherwise, permission to patch kube-system would be enough
// to delete the keys.
func neverCollected(k fsm.Key) bool {
	builtinName := k.Name == metav1.NamespaceSystem || k.Name == metav1.NamespaceDefault || k.Name == metav1.NamespacePublic
	builtinNamespace := k.Resource == "namespaces" && builtinName
	return protected.Locked(k) || builtinNamespace
}

// deleteInForeground deletes an object that an owner is waiting for. If the object has dependents of its own, it first
// gets the finalizer that makes it wait for them in turn. Each plan takes one step.
func deleteInForeground(v fsm.View, p *controllers.Plan, o *fsm.Object) {
	dependents := 0
	mayBeCycle := false
	for d := range v.ByIndex("", kinds.ByOwner, string(o.Value.GetUID())) {
		dependents++
		mayBeCycle = mayBeCycle || deletingInForeground(d.Value)
	}
	switch {
	case dependents == 0 || writepath.HasPropagationFinalizer(o.Value):
		p.Delete(o.Resource, o.Value)
	case mayBeCycle && blocksAny(o.Value):
		p.Update(o.Resource, unblocked(o.Value)) // break a possible cycle of objects that wait for each other
	default:
		next := o.Value.DeepCopyObject().(fsm.Value)
		next.SetFinalizers(append(next.GetFinalizers(), metav1.FinalizerDeleteDependents))
		p.Update(o.Resource, next)
	}
}

// owner returns the object that ref points to, or nil if it does not exist. known is false if the reference cannot be
// resolved, for example because its kind is not registered. Such an owner must be assumed to exist.
func (c collector) owner(v fsm.View, o *fsm.Object, ref metav1.OwnerReference) (owner *fsm.Object, known bool) {
	gv, err := schema.ParseGroupVersion(ref.APIVersion)
	if err != nil {
		return nil, false
	}
	k := c.kinds.ByKind(gv.WithKind(ref.Kind))
	if k == nil { // a reference may outlive the version that it names
		k = c.kinds.Custom().ByGroupKind(schema.GroupKind{Group: gv.Group, Kind: ref.Kind})
	}
	if k == nil {
		return nil, c.deleted[string(ref.UID)]
	}
	if k.Namespaced && o.Namespace == "" { // a namespaced object cannot own a cluster-scoped one
		return nil, false
	}
	found, ok := v.Get(k.Key(o.Namespace, ref.Name))
	if !ok || found.Value.GetUID() != ref.UID {
		return nil, true
	}
	return found, true
}

func deletingInForeground(v fsm.Value) bool {
	return v.GetDeletionTimestamp() != nil && slices.Contains(v.GetFinalizers(), metav1.FinalizerDeleteDependents)
}

// finalize handles the orphan and foregroundDeletion finalizers of a terminating owner. It does not delete the dependents
// itself. They are dirty too, and each one is deleted by its own plan, which also considers its other owners.
func finalize(v fsm.View, p *controllers.Plan, o *fsm.Object) {
	switch finalizers := o.Value.GetFinalizers(); {
	case slices.Contains(finalizers, metav1.FinalizerOrphanDependents):
		hadDependents := orphan(v, p, o)
		if !hadDependents {
			removeFinalizer(p, o, metav1.FinalizerOrphanDependents)
		}
	case slices.Contains(finalizers, metav1.FinalizerDeleteDependents):
		if !blocked(v, o) {
			removeFinalizer(p, o, metav1.FinalizerDeleteDependents)
		}
	}
}

// orphan removes the references to owner from its dependents, and reports whether it had any dependents.
func orphan(v fsm.View, p *controllers.Plan, owner *fsm.Object) bool {
	found := false
	for d := range v.ByIndex("", kinds.ByOwner, string(owner.Value.GetUID())) {
		found = true
		refs := slices.Clone(d.Value.GetOwnerReferences())
		refs = slices.DeleteFunc(refs, func(r metav1.OwnerReference) bool { return r.UID == owner.Value.GetUID() })
		p.Update(d.Resource, withOwners(d.Value, refs))
	}
	return found
}

func blocked(v fsm.View, owner *fsm.Object) bool {
	for d := range v.ByIndex("", kinds.ByOwner, string(owner.Value.GetUID())) {
		if slices.ContainsFunc(d.Value.GetOwnerReferences(), func(r metav1.OwnerReference) bool {
			return r.UID == owner.Value.GetUID() && blocks(r)
		}) {
			return true
		}
	}
	return false
}

func blocks(r metav1.OwnerReference) bool {
	return r.BlockOwnerDeletion != nil && *r.BlockOwnerDeletion
}

func blocksAny(v fsm.Value) bool { return slices.ContainsFunc(v.GetOwnerReferences(), blocks) }

func unblocked(v fsm.Value) fsm.Value {
	refs := slices.Clone(v.GetOwnerReferences())
	for i := range refs {
		refs[i].BlockOwnerDeletion = nil
	}
	return withOwners(v, refs)
}

func withOwners(v fsm.Value, refs []metav1.OwnerReference) fsm.Value {
	next := v.DeepCopyObject().(fsm.Value)
	next.SetOwnerReferences(refs)
	return next
}

func removeFinalizer(p *controllers.Plan, o *fsm.Object, name string) {
	next := o.Value.DeepCopyObject().(fsm.Value)
	next.SetFinalizers(slices.DeleteFunc(slices.Clone(next.GetFinalizers()), func(f string) bool { return f == name }))
	p.Update(o.Resource, next)
}
