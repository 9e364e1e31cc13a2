package namespace

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

const (
	resource = "namespaces"
	pods     = "pods"
	// DeletionDelay is how long a deleted namespace keeps its content, as in Kubernetes. kubectl delete -f of a file that begins
	// with the namespace needs that time to find the file's other objects.
	DeletionDelay = 5 * time.Second
	// batchSize bounds how many objects one plan deletes.
	batchSize = 500
	// maxPurgeDelay bounds the growing delay between two purge requests to other API servers.
	maxPurgeDelay = 30 * time.Second
)

// Purger deletes the objects of other API servers.
type Purger interface {
	// Purge does not wait. It returns why the namespace is not empty yet, or nil.
	Purge(fsm.View, *corev1.Namespace) error
}

// New returns the controller. resources are the names of all namespaced resources in the store. remote may be nil.
func New(resources []string, remote Purger) controllers.Controller {
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{resource: controllers.Self}
	for _, r := range resources {
		watches[r] = terminating
	}
	return controllers.Controller{
		Name:    "namespace-controller",
		Watches: watches,
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
			return plan(v, key, now, resources, remote)
		},
	}
}

// terminating returns the key of the object's namespace if that namespace is being deleted.
func terminating(v fsm.View, o *fsm.Object) []fsm.Key {
	key := fsm.Key{Resource: resource, Name: o.Namespace}
	if ns, ok := v.Get(key); ok && ns.Value.GetDeletionTimestamp() != nil {
		return []fsm.Key{key}
	}
	return nil
}

func plan(v fsm.View, key fsm.Key, now time.Time, resources []string, remote Purger) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok || stored.Value.GetDeletionTimestamp() == nil {
		return p
	}
	ns := stored.Value.(*corev1.Namespace)
	if begin := ns.DeletionTimestamp.Add(DeletionDelay); now.Before(begin) {
		p.At(begin)
		return p
	}
	left := deleteAll(v, &p, ns.Name, resources)
	if remote != nil && left.resources[qualified(pods)] == 0 {
		// An error means that the aggregated APIs may still have objects. The namespace then stays, and is planned again
		// later.
		left.remote = remote.Purge(v, ns)
		if left.remote != nil {
			terminatingFor := now.Sub(ns.DeletionTimestamp.Time)
			retryDelay := min(time.Second+terminatingFor/10, maxPurgeDelay)
			p.At(now.Add(retryDelay))
		}
	}
	switch {
	case len(left.resources) == 0 && left.remote == nil:
		finalize(&p, ns)
	case len(p.Changes) == 0:
		explain(&p, ns, left, now)
	}
	return p
}

// deleteAll plans the deletion of the objects in the namespace, and returns what is still there. As in Kubernetes, pods
// are deleted first, so that the objects they depend on, such as NetworkPolicies, outlive them.
func deleteAll(v fsm.View, p *controllers.Plan, namespace string, resources []string) remaining {
	var left remaining
	deleteOf(v, p, namespace, pods, &left)
	if len(left.resources) > 0 {
		return left
	}
	for _, r := range resources {
		deleteOf(v, p, namespace, r, &left)
	}
	return left
}

func deleteOf(v fsm.View, p *controllers.Plan, namespace, resource string, left *remaining) {
	for o := range v.List(resource, namespace) {
		left.add(o)
		if o.Value.GetDeletionTimestamp() == nil && len(p.Changes) < batchSize {
			p.Delete(o.Resource, o.Value)
		}
	}
}

// finalize removes the "kubernetes" finalizer. That deletes the namespace unless it has other finalizers.
func finalize(p *controllers.Plan, ns *corev1.Namespace) {
	if i := slices.Index(ns.Spec.Finalizers, corev1.FinalizerKubernetes); i >= 0 {
		next := ns.DeepCopy()
		next.Spec.Finalizers = slices.Delete(next.Spec.Finalizers, i, i+1)
		p.Finalize(next)
	}
}
