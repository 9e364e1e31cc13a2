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
	// maxDeletesPerPlan limits how many objects one plan deletes.
	maxDeletesPerPlan = 500
	// deletionDelay is how long custom objects remain after their CRD's deletionTimestamp, which is rounded to whole
	// seconds. When a file starts with the CRD, kubectl delete -f needs that time to find the objects that follow. In
	// Kubernetes, it finds the first few of them.
	deletionDelay = 2 * time.Second
)

// NewFinalizer returns the controller that deletes the objects of deleted CRDs.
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
	stored, crdExists := v.Get(key)
	if crdExists && !finalizing(stored.Value.(*definition)) {
		return p
	}
	var deleteAt time.Time
	if crdExists {
		deleteAt = stored.Value.GetDeletionTimestamp().Add(deletionDelay)
	}
	empty := true
	for o := range v.List(kinds.CustomObjects+key.Name, "") {
		empty = false
		switch {
		case now.Before(deleteAt):
			p.At(deleteAt)
			return p
		case len(p.Changes) == maxDeletesPerPlan:
			return p
		case o.Value.GetDeletionTimestamp() == nil:
			p.Delete(o.Resource, o.Value)
		case !crdExists: // no client can reach the object to remove its finalizers
			next := o.Value.DeepCopyObject().(fsm.Value)
			next.SetFinalizers(nil)
			p.Update(o.Resource, next)
		}
	}
	if crdExists && empty {
		next := stored.Value.(*definition).DeepCopy()
		apihelpers.CRDRemoveFinalizer(next, apiextensionsv1.CustomResourceCleanupFinalizer)
		p.Update(kinds.Definitions, next)
	}
	return p
}
