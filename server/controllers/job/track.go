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

// settle counts the pods whose UIDs the stored status has and whose finalizers are gone.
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

// record notes in the status which pods have ended. When a job fails every pod that it still has counts as failed.
func (t *turn) record(ending *batchv1.JobCondition) {
	u := t.next.UncountedTerminatedPods
	for _, pod := range t.state.pods {
		if t.uncounted() >= maxUncounted {
			break // the rest follows when these are counted
		}
		if !isTracked(pod) || !t.state.mayLetGo(pod, ending) {
			continue
		}
		switch good, bad := t.state.outcome(pod, ending); {
		case good && !indexed(t.job) && !t.state.good.Has(pod.UID):
			u.Succeeded = append(u.Succeeded, pod.UID)
		case bad && !t.state.bad.Has(pod.UID):
			u.Failed = append(u.Failed, pod.UID)
		}
	}
	if !indexed(t.job) {
		return
	}
	t.next.CompletedIndexes, t.next.Succeeded = t.state.done.String(), int32(t.state.done.total())
	if t.job.Spec.BackoffLimitPerIndex != nil {
		lost := t.state.lost.String()
		t.next.FailedIndexes = &lost
	}
}

// outcome is as what a pod counts: as succeeded, as failed, or not at all.
func (o *observed) outcome(pod *corev1.Pod, ending *batchv1.JobCondition) (good, bad bool) {
	failing := ending != nil && ending.Type == batchv1.JobFailureTarget
	switch {
	case !o.valid(pod):
		return false, false
	case pod.Status.Phase == corev1.PodSucceeded && !o.bad.Has(pod.UID):
		return true, false
	case o.failed(pod) || failing:
		return false, judge(o.job.Spec.PodFailurePolicy, pod).counts()
	}
	return false, false
}

// mayLetGo reports whether the job needs a pod no more.
func (o *observed) mayLetGo(pod *corev1.Pod, ending *batchv1.JobCondition) bool {
	if o.job.DeletionTimestamp != nil || ending != nil || pod.Status.Phase == corev1.PodSucceeded {
		return true
	}
	return o.failed(pod) && o.rest[indexOf(pod)] != pod
}

// recorded reports whether the stored status knows all that it must know of a pod.
func (o *observed) recorded(pod *corev1.Pod) bool {
	good, bad := o.outcome(pod, o.end)
	switch {
	case bad:
		return o.bad.Has(pod.UID)
	case good && indexed(o.job):
		return o.told.has(indexOf(pod))
	case good:
		return o.good.Has(pod.UID)
	}
	return true
}

// letGo frees the pods that are recorded, and when the job ends deletes those that still run.
func (t *turn) letGo() {
	for _, pod := range t.state.pods {
		free := isTracked(pod) && t.state.mayLetGo(pod, t.state.end) && t.state.recorded(pod)
		switch drop := t.state.end != nil && podutil.Active(pod); {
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
