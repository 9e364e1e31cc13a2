package job

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
)

// settle moves the pods whose finalizers are gone from uncountedTerminatedPods to the status's counters.
func (t *turn) settle() {
	tracked := sets.New[types.UID]()
	for _, pod := range t.state.pods {
		if isTracked(pod) {
			tracked.Insert(pod.UID)
		}
	}
	gone := func(uid types.UID) bool { return !tracked.Has(uid) }
	u := t.next.UncountedTerminatedPods
	before := len(u.Succeeded)
	u.Succeeded = slices.DeleteFunc(u.Succeeded, gone)
	t.next.Succeeded += int32(before - len(u.Succeeded))
	before = len(u.Failed)
	u.Failed = slices.DeleteFunc(u.Failed, gone)
	t.next.Failed += int32(before - len(u.Failed))
}

func (t *turn) uncounted() int {
	u := t.next.UncountedTerminatedPods
	return len(u.Succeeded) + len(u.Failed)
}

// record adds the finished pods to the status. When a Job fails, its unfinished pods count as failed too.
func (t *turn) record(ending *batchv1.JobCondition) {
	u := t.next.UncountedTerminatedPods
	for _, pod := range t.state.pods {
		if t.uncounted() >= maxUncounted {
			break // the rest follows when these are counted
		}
		if !isTracked(pod) || !t.state.mayRelease(pod, ending) {
			continue
		}
		switch succeeded, failed := t.state.outcome(pod, ending); {
		case succeeded && !indexed(t.job) && !t.state.uncountedSucceeded.Has(pod.UID):
			u.Succeeded = append(u.Succeeded, pod.UID)
		case failed && !t.state.uncountedFailed.Has(pod.UID):
			u.Failed = append(u.Failed, pod.UID)
		}
	}
	if !indexed(t.job) {
		return
	}
	t.next.CompletedIndexes = t.state.succeededIndexes.String()
	t.next.Succeeded = int32(t.state.succeededIndexes.total())
	if t.job.Spec.BackoffLimitPerIndex != nil {
		lost := t.state.failedIndexes.String()
		t.next.FailedIndexes = &lost
	}
}

// outcome reports whether a pod counts as succeeded or as failed. It may count as neither.
func (o *observed) outcome(pod *corev1.Pod, ending *batchv1.JobCondition) (succeeded, failed bool) {
	failing := ending != nil && ending.Type == batchv1.JobFailureTarget
	switch {
	case !o.valid(pod):
		return false, false
	case pod.Status.Phase == corev1.PodSucceeded && !o.uncountedFailed.Has(pod.UID):
		return true, false
	case o.failed(pod) || failing:
		return false, applyFailurePolicy(o.job.Spec.PodFailurePolicy, pod).counts()
	}
	return false, false
}

// mayRelease reports whether the Job is done with a pod.
func (o *observed) mayRelease(pod *corev1.Pod, ending *batchv1.JobCondition) bool {
	if o.job.DeletionTimestamp != nil || ending != nil || pod.Status.Phase == corev1.PodSucceeded {
		return true
	}
	return o.failed(pod) && o.awaitingRetry[indexOf(pod)] != pod
}

// recorded reports whether the stored status has the pod's outcome, so that its finalizer can be removed.
func (o *observed) recorded(pod *corev1.Pod) bool {
	succeeded, failed := o.outcome(pod, o.storedEnding)
	switch {
	case failed:
		return o.uncountedFailed.Has(pod.UID)
	case succeeded && indexed(o.job):
		return o.storedSucceeded.has(indexOf(pod))
	case succeeded:
		return o.uncountedSucceeded.Has(pod.UID)
	}
	return true
}

// releasePods removes the finalizers of recorded pods. If the Job is finishing, it also deletes the running pods.
func (t *turn) releasePods() {
	for _, pod := range t.state.pods {
		free := isTracked(pod) && t.state.mayRelease(pod, t.state.storedEnding) && t.state.recorded(pod)
		switch drop := t.state.storedEnding != nil && podutil.Active(pod); {
		case drop && free:
			deleteUntracked(t.plan, t.job, pod)
		case drop:
			t.plan.Delete(pods, pod)
		case free:
			t.plan.Update(pods, untracked(pod))
		}
	}
}

// deleteUntracked deletes a pod and removes its finalizer in one write, so the pod never counts as failed.
func deleteUntracked(p *controllers.Plan, j *batchv1.Job, pod *corev1.Pod) {
	p.Delete(pods, untracked(pod))
	p.Report(resource, j, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted pod: "+pod.Name)
}
