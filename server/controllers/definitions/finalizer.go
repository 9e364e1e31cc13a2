package definitions

import (
	"time"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const (
	// batch bounds how many objects one plan deletes.
	batch = 500
	// delay is how long the objects outlast their definition's deletionTimestamp, which has whole seconds. kubectl delete -f
	// of a file that begins with the definition needs that time to find the objects. In Kubernetes it finds the first ones.
	delay = 2 * time.Second
)

// NewFinalizer returns the controller that deletes the objects of deleted definitions.
func NewFinalizer() controllers.Controller {
	return controllers.Controller{
		Name: "crd-finalizer",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			kinds.Definitions: controllers.Self,
			kinds.CustomObjects: func(v fsm.View, o *fsm.Object) []fsm.Key {
				key := fsm.Key{Resource: kinds.Definitions, Name: kinds.PublicName(o.Resource)}
				if d, ok := v.Get(key); ok && d.Value.GetDeletionTimestamp() == nil {
					return nil
				}
				return []fsm.Key{key}
			},
		},
		Plan: planDeletion,
	}
}

func finalizing(d *definition) bool {
	return d.DeletionTimestamp != nil && apihelpers.CRDHasFinalizer(d, apiextensionsv1.CustomResourceCleanupFinalizer)
}

func planDeletion(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, defined := v.Get(key)
	if defined && !finalizing(stored.Value.(*definition)) {
		return p
	}
	var begin time.Time
	if defined {
		begin = stored.Value.GetDeletionTimestamp().Add(delay)
	}
	empty := true
	for o := range v.List(kinds.CustomObjects+key.Name, "") {
		empty = false
		switch {
		case now.Before(begin):
			p.At(begin)
			return p
		case len(p.Changes) == batch:
			return p
		case o.Value.GetDeletionTimestamp() == nil:
			p.Delete(o.Resource, o.Value)
		case !defined: // no client can reach the object to remove its finalizers
			next := o.Value.DeepCopyObject().(fsm.Value)
			next.SetFinalizers(nil)
			p.Update(o.Resource, next)
		}
	}
	if defined && empty {
		next := stored.Value.(*definition).DeepCopy()
		apihelpers.CRDRemoveFinalizer(next, apiextensionsv1.CustomResourceCleanupFinalizer)
		p.Update(kinds.Definitions, next)
	}
	return p
}
