package controllers

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// Claim returns the objects of a resource that owner controls and that match its selector. As in Kubernetes, it also
// plans to adopt matching orphans and to release objects that have stopped matching. Those changes only show in the
// result of the next plan. The resource must have the index kinds.ByOrphan.
func Claim(v fsm.View, p *Plan, resource string, owner fsm.Value, ref metav1.OwnerReference, sel labels.Selector) []*fsm.Object {
	return ClaimMembers(v, p, resource, owner, ref, sel, func(fsm.Value) bool { return true })
}

// ClaimMembers is like Claim, but an object must also satisfy member to belong to the owner.
func ClaimMembers(v fsm.View, p *Plan, resource string, owner fsm.Value, ref metav1.OwnerReference, sel labels.Selector,
	member func(fsm.Value) bool) []*fsm.Object {
	var owned []*fsm.Object
	for o := range v.ByIndex("", kinds.ByOwner, string(owner.GetUID())) {
		if o.Resource != resource || !controls(owner, o.Value) {
			continue
		}
		if sel.Matches(labels.Set(o.Value.GetLabels())) && member(o.Value) {
			owned = append(owned, o)
		} else if o.Value.GetDeletionTimestamp() == nil {
			p.Update(resource, release(o.Value, owner))
		}
	}
	if owner.GetDeletionTimestamp() != nil || sel.Empty() {
		return owned
	}
	for o := range v.ByIndex(resource, kinds.ByOrphan, owner.GetNamespace()) {
		if o.Value.GetDeletionTimestamp() == nil && sel.Matches(labels.Set(o.Value.GetLabels())) && member(o.Value) {
			adopted := o.Value.DeepCopyObject().(fsm.Value)
			adopted.SetOwnerReferences(append(adopted.GetOwnerReferences(), ref))
			p.Update(resource, adopted)
		}
	}
	return owned
}

func controls(owner, obj fsm.Value) bool {
	ref := metav1.GetControllerOfNoCopy(obj)
	return ref != nil && ref.UID == owner.GetUID()
}

func release(obj, owner fsm.Value) fsm.Value {
	obj = obj.DeepCopyObject().(fsm.Value)
	var kept []metav1.OwnerReference
	for _, ref := range obj.GetOwnerReferences() {
		if ref.UID != owner.GetUID() {
			kept = append(kept, ref)
		}
	}
	obj.SetOwnerReferences(kept)
	return obj
}

// Selecting returns a watch function that finds the possible adopters of an orphan. If the changed object has no
// controller, the function marks as dirty each object of resource in the same namespace for which match returns true.
func Selecting(resource string, match func(owner fsm.Value, set labels.Set) bool) func(fsm.View, *fsm.Object) []fsm.Key {
	return func(v fsm.View, o *fsm.Object) []fsm.Key {
		if metav1.GetControllerOfNoCopy(o.Value) != nil {
			return nil
		}
		var keys []fsm.Key
		for owner := range v.List(resource, o.Namespace) {
			if match(owner.Value, o.Value.GetLabels()) {
				keys = append(keys, owner.Key)
			}
		}
		return keys
	}
}

// Either combines watch functions. The result marks the keys of all of them as dirty.
func Either(fs ...func(fsm.View, *fsm.Object) []fsm.Key) func(fsm.View, *fsm.Object) []fsm.Key {
	return func(v fsm.View, o *fsm.Object) []fsm.Key {
		var keys []fsm.Key
		for _, f := range fs {
			keys = append(keys, f(v, o)...)
		}
		return keys
	}
}

// SelectorMatches reports whether a label selector selects the set; an invalid or empty one selects nothing.
func SelectorMatches(s *metav1.LabelSelector, set labels.Set) bool {
	sel, err := metav1.LabelSelectorAsSelector(s)
	return err == nil && !sel.Empty() && sel.Matches(set)
}
