package writepath

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// Deletion is what a delete does to an object.
type Deletion struct {
	// Object is a terminating copy of the object. It is nil if the object is removed without ever being terminating,
	// which never happens to a pod: its last state has a deletionTimestamp, as in Kubernetes.
	Object fsm.Value
	// Remove says that the object leaves the store now. Otherwise Object replaces it.
	Remove bool
}

// BeforeDelete applies the preconditions, the propagation policy and the grace period of a delete. A repeated delete
// can shorten the grace period, but not extend it.
func BeforeDelete(k *kinds.Kind, old fsm.Value, opts *metav1.DeleteOptions, now time.Time) (Deletion, error) {
	if p := opts.Preconditions; p != nil {
		if err := CheckPreconditions(k, old, ptr.Deref(p.UID, ""), ptr.Deref(p.ResourceVersion, "")); err != nil {
			return Deletion{}, err
		}
	}
	finalizers := finalizersFor(k, old, ptr.Deref(opts.PropagationPolicy, ""))
	grace, runs := gracePeriod(k, old, opts.GracePeriodSeconds)
	first := old.GetDeletionTimestamp() == nil
	if first && k.Finalizer != "" && !slices.Contains(finalizers, k.Finalizer) {
		finalizers = append(finalizers, k.Finalizer)
	}
	if first && k.GracePeriod == nil && len(finalizers) == 0 && !hasSpecFinalizers(old) {
		return Deletion{Remove: true}, nil
	}
	obj := old.DeepCopyObject().(fsm.Value)
	obj.SetFinalizers(finalizers)
	now = now.Truncate(time.Second)
	switch {
	case first:
		if obj.GetGeneration() > 0 {
			obj.SetGeneration(obj.GetGeneration() + 1)
		}
		setDeadline(obj, now.Add(seconds(grace)), grace)
	case grace < storedGrace(old) && (opts.GracePeriodSeconds != nil || !runs):
		deadline := old.GetDeletionTimestamp().Add(seconds(grace - storedGrace(old)))
		if deadline.Before(now) { // a graceful delete stays graceful: the agent still has to confirm it
			deadline = now
			grace = min(grace, 1)
		}
		setDeadline(obj, deadline, grace)
	}
	if ns, ok := obj.(*corev1.Namespace); ok {
		ns.Status.Phase = corev1.NamespaceTerminating
	}
	return Deletion{Object: obj, Remove: Removable(obj)}, nil
}

// Removable reports whether the object is terminating, and neither a finalizer nor a grace period holds it.
func Removable(obj fsm.Value) bool {
	return obj.GetDeletionTimestamp() != nil && len(obj.GetFinalizers()) == 0 && storedGrace(obj) <= 0 && !hasSpecFinalizers(obj)
}

// HasPropagationFinalizer reports whether a finalizer of the object already selects a propagation policy.
func HasPropagationFinalizer(obj fsm.Value) bool {
	return slices.ContainsFunc(obj.GetFinalizers(), isPropagationFinalizer)
}

func isPropagationFinalizer(name string) bool {
	return name == metav1.FinalizerDeleteDependents || name == metav1.FinalizerOrphanDependents
}

// finalizersFor returns a copy of the object's finalizers that makes the garbage collector follow the policy.
func finalizersFor(k *kinds.Kind, obj fsm.Value, policy metav1.DeletionPropagation) []string {
	if policy == "" && k.OrphanByDefault && !HasPropagationFinalizer(obj) {
		policy = metav1.DeletePropagationOrphan
	}
	finalizers := slices.Clone(obj.GetFinalizers())
	if policy != "" {
		finalizers = slices.DeleteFunc(finalizers, isPropagationFinalizer)
	}
	switch policy {
	case metav1.DeletePropagationForeground:
		return append(finalizers, metav1.FinalizerDeleteDependents)
	case metav1.DeletePropagationOrphan:
		return append(finalizers, metav1.FinalizerOrphanDependents)
	}
	return finalizers
}

// gracePeriod returns the seconds that the object gets. An object with nothing to stop gets zero, whatever was requested.
func gracePeriod(k *kinds.Kind, obj fsm.Value, requested *int64) (grace int64, runs bool) {
	if k.GracePeriod == nil {
		return 0, false
	}
	grace, runs = k.GracePeriod(obj)
	if requested != nil && runs {
		grace = *requested
	}
	if grace < 0 {
		return 1, runs // as in Kubernetes
	}
	return grace, runs
}

// hasSpecFinalizers reports whether obj is a Namespace that waits for its content to be deleted.
func hasSpecFinalizers(obj fsm.Value) bool {
	ns, ok := obj.(*corev1.Namespace)
	return ok && len(ns.Spec.Finalizers) > 0
}

func setDeadline(obj fsm.Value, deadline time.Time, grace int64) {
	obj.SetDeletionTimestamp(&metav1.Time{Time: deadline})
	obj.SetDeletionGracePeriodSeconds(&grace)
}

func storedGrace(obj fsm.Value) int64 { return ptr.Deref(obj.GetDeletionGracePeriodSeconds(), 0) }

func seconds(n int64) time.Duration { return time.Duration(n) * time.Second }
