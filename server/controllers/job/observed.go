package job

import (
	"cmp"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/jobutil"
)

// observed holds a job's pods, and the counts that follow from them.
type observed struct {
	view fsm.View
	now  time.Time
	job  *batchv1.Job          // as it is stored
	pods []*corev1.Pod         // all, by index
	live []*corev1.Pod         // pods that have not ended and are not being deleted
	exit []*corev1.Pod         // pods that are being deleted
	rest map[int]*corev1.Pod   // by index the failed pod that keeps its finalizer until its replacement knows of it
	told indexes               // indexes that succeeded as the stored status has them
	done indexes               // the same, with the indexes whose pods are not counted yet
	lost indexes               // indexes that failed for good, likewise
	bad  sets.Set[types.UID]   // the UIDs of failed pods that the stored status has and does not count yet
	good sets.Set[types.UID]   // the same of succeeded ones
	end  *batchv1.JobCondition // the interim condition that is stored; nil while the job runs

	succeeded, failures int // pods, or indexes, in all: counted or not
}

func observe(v fsm.View, j *batchv1.Job, all []*corev1.Pod, now time.Time) *observed {
	o := &observed{view: v, now: now, job: j, pods: all, bad: sets.New[types.UID](), good: sets.New[types.UID]()}
	slices.SortStableFunc(o.pods, func(a, b *corev1.Pod) int { return cmp.Compare(indexOf(a), indexOf(b)) })
	if u := j.Status.UncountedTerminatedPods; u != nil {
		o.good.Insert(u.Succeeded...)
		o.bad.Insert(u.Failed...)
	}
	for _, pod := range all {
		switch {
		case podutil.Active(pod):
			o.live = append(o.live, pod)
		case !podrules.HasEnded(pod):
			o.exit = append(o.exit, pod)
		}
	}
	for _, interim := range []batchv1.JobConditionType{batchv1.JobFailureTarget, batchv1.JobSuccessCriteriaMet} {
		if jobutil.Is(&j.Status, interim) {
			o.end = jobutil.Condition(&j.Status, interim)
		}
	}
	o.count()
	return o
}

// count finds out how many pods and indexes have succeeded and failed, whether the status says so already or not.
func (o *observed) count() {
	o.succeeded = int(o.job.Status.Succeeded) + len(o.good)
	o.failures = int(o.job.Status.Failed) + len(o.bad)
	for _, pod := range o.pods {
		switch {
		case !isTracked(pod) || !o.valid(pod):
		case pod.Status.Phase == corev1.PodSucceeded && !o.good.Has(pod.UID):
			o.succeeded++
		case o.failed(pod) && !o.bad.Has(pod.UID) && judge(o.job.Spec.PodFailurePolicy, pod).counts():
			o.failures++
		}
	}
	if !indexed(o.job) {
		return
	}
	o.told = parseIndexes(o.job.Status.CompletedIndexes, o.completions())
	var succeeded []int
	for _, pod := range o.pods {
		if isTracked(pod) && o.valid(pod) && pod.Status.Phase == corev1.PodSucceeded {
			succeeded = append(succeeded, indexOf(pod))
		}
	}
	o.done = o.told.union(single(succeeded...))
	o.succeeded = o.done.total()
	if o.job.Spec.BackoffLimitPerIndex != nil {
		o.countLost()
		o.findResting()
	}
}

func (o *observed) countLost() {
	if o.job.Status.FailedIndexes != nil {
		o.lost = parseIndexes(*o.job.Status.FailedIndexes, o.completions())
	}
	var failed []int
	for _, pod := range o.pods {
		if !isTracked(pod) || !o.valid(pod) || !o.failed(pod) {
			continue
		}
		v := judge(o.job.Spec.PodFailurePolicy, pod)
		if v.action == batchv1.PodFailurePolicyActionFailIndex ||
			v.counts() && noted(pod, batchv1.JobIndexFailureCountAnnotation) >= int(*o.job.Spec.BackoffLimitPerIndex) {
			failed = append(failed, indexOf(pod))
		}
	}
	o.lost = o.lost.union(single(failed...))
}

// findResting finds the last failed pod of each index that will get another pod.
func (o *observed) findResting() {
	o.rest = map[int]*corev1.Pod{}
	settled := o.done.union(o.lost).union(indexesOf(o.live))
	for _, pod := range o.pods {
		if !isTracked(pod) || !o.valid(pod) || !o.failed(pod) || settled.has(indexOf(pod)) {
			continue
		}
		last := o.rest[indexOf(pod)]
		if last == nil || failuresBefore(last) <= failuresBefore(pod) && !endedAt(pod).Before(endedAt(last)) {
			o.rest[indexOf(pod)] = pod
		}
	}
}

// valid reports whether a pod counts for the job. In an indexed job, the pod needs an index below the completions.
func (o *observed) valid(pod *corev1.Pod) bool {
	index := indexOf(pod)
	return !indexed(o.job) || index != noIndex && index < o.completions()
}

// failed reports whether a pod counts as failed. If the job replaces terminating pods at once, these count too, because they
// may be gone before their result is seen.
func (o *observed) failed(pod *corev1.Pod) bool {
	switch {
	case pod.Status.Phase == corev1.PodFailed:
		return true
	case onlyReplaceFailed(o.job):
		return false
	}
	return pod.DeletionTimestamp != nil && pod.Status.Phase != corev1.PodSucceeded
}

// completions is how many pods must succeed; only for a job that says so.
func (o *observed) completions() int { return int(*o.job.Spec.Completions) }

// complete reports whether enough pods have succeeded and none is left.
func (o *observed) complete() bool {
	if o.job.Spec.Completions == nil {
		return o.succeeded > 0 && len(o.live) == 0
	}
	return o.succeeded >= o.completions() && len(o.live) == 0
}

func (o *observed) stamp() *metav1.Time {
	at := metav1.NewTime(o.now.Truncate(time.Second))
	return &at
}
