package job

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/jobutil"
)

const (
	resource = "jobs.batch"
	pods     = "pods"
)

var kind = batchv1.SchemeGroupVersion.WithKind("Job")

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name: "job-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			resource: controllers.Either(controllers.Self, leftBehind),
			pods: controllers.Either(
				controllers.ControllerOf(kind.Kind, resource),
				tracked,
				controllers.Selecting(resource, func(owner fsm.Value, set labels.Set) bool {
					return controllers.SelectorMatches(owner.(*batchv1.Job).Spec.Selector, set)
				})),
		},
		Plan: plan,
	}
}

// tracked returns the key of a pod that has the tracking finalizer but no running Job to remove it.
func tracked(v fsm.View, o *fsm.Object) []fsm.Key {
	if pod := o.Value.(*corev1.Pod); !isTracked(pod) || isOwned(v, pod) {
		return nil
	}
	return []fsm.Key{o.Key}
}

// leftBehind returns the keys of the pods that still have the tracking finalizer after their Job is gone or has finished.
func leftBehind(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for owned := range v.ByIndex("", kinds.ByOwner, string(o.Value.GetUID())) {
		if pod, ok := owned.Value.(*corev1.Pod); ok && isTracked(pod) && !isOwned(v, pod) {
			keys = append(keys, owned.Key)
		}
	}
	return keys
}

func isTracked(pod *corev1.Pod) bool {
	return slices.Contains(pod.Finalizers, batchv1.JobTrackingFinalizer)
}

// isOwned reports whether a running Job or another controller is responsible for a tracked pod.
func isOwned(v fsm.View, pod *corev1.Pod) bool {
	ref := metav1.GetControllerOfNoCopy(pod)
	switch {
	case ref == nil:
		return false
	case ref.Kind != kind.Kind || ref.APIVersion != kind.GroupVersion().String():
		return true
	}
	o, ok := v.Get(fsm.Key{Resource: resource, Namespace: pod.Namespace, Name: ref.Name})
	if !ok || o.Value.GetUID() != ref.UID {
		return false
	}
	j := o.Value.(*batchv1.Job)
	return managedElsewhere(j) || jobutil.End(&j.Status) == nil
}

func managedElsewhere(j *batchv1.Job) bool {
	return j.Spec.ManagedBy != nil && *j.Spec.ManagedBy != batchv1.JobControllerName
}

func plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	switch {
	case !ok:
	case key.Resource == pods:
		if pod := stored.Value.(*corev1.Pod); isTracked(pod) && !isOwned(v, pod) {
			p.Update(pods, untracked(pod))
		}
	default:
		j := stored.Value.(*batchv1.Job)
		switch {
		case managedElsewhere(j):
		case isRestored(j):
			planRestored(&p, j)
		case jobutil.End(&j.Status) == nil:
			planJob(v, &p, j, now)
		}
	}
	return p
}

// planJob adds the Job's next changes to p. It writes nothing itself.
func planJob(v fsm.View, p *controllers.Plan, j *batchv1.Job, now time.Time) {
	sel, err := metav1.LabelSelectorAsSelector(j.Spec.Selector)
	if err != nil {
		return // validation rejects such a selector
	}
	claimed := controllers.Claim(v, p, pods, j, *metav1.NewControllerRef(j, kind), sel)
	if len(p.Changes) > 0 {
		trackClaims(p, j)
		return // the next plan sees the adopted and released pods
	}
	all := make([]*corev1.Pod, len(claimed))
	for i, o := range claimed {
		all[i] = o.Value.(*corev1.Pod)
	}
	newTurn(v, p, j, all, now).run()
}

// trackClaims adds the tracking finalizer to the pods that the plan adopts, and removes it from those that it releases.
func trackClaims(p *controllers.Plan, j *batchv1.Job) {
	for i, ch := range p.Changes {
		pod := ch.Object.(*corev1.Pod)
		switch {
		case !metav1.IsControlledBy(pod, j):
			p.Changes[i].Object = untracked(pod)
		case !isTracked(pod):
			pod.Finalizers = append(pod.Finalizers, batchv1.JobTrackingFinalizer)
		}
	}
}

// untracked returns a copy of the pod without the tracking finalizer.
func untracked(pod *corev1.Pod) *corev1.Pod {
	pod = pod.DeepCopy()
	pod.Finalizers = slices.DeleteFunc(pod.Finalizers, func(f string) bool { return f == batchv1.JobTrackingFinalizer })
	return pod
}

func suspended(j *batchv1.Job) bool { return ptr.Deref(j.Spec.Suspend, false) }

func indexed(j *batchv1.Job) bool {
	return ptr.Deref(j.Spec.CompletionMode, batchv1.NonIndexedCompletion) == batchv1.IndexedCompletion
}

// onlyReplaceFailed reports whether a pod counts as failed, and is replaced, only once it has terminated.
func onlyReplaceFailed(j *batchv1.Job) bool {
	return ptr.Deref(j.Spec.PodReplacementPolicy, batchv1.TerminatingOrFailed) == batchv1.Failed
}
