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
	job  *batchv1.Job // as it is stored

	pods        []*corev1.Pod // all pods, sorted by index
	live        []*corev1.Pod // pods that have not finished and are not being deleted
	terminating []*corev1.Pod // pods that are being deleted and have not finished
	// awaitingRetry has the last failed pod of each index. That pod keeps its finalizer until a replacement has inherited
	// its failure counts.
	awaitingRetry map[int]*corev1.Pod

	storedSucceeded  indexes // succeeded indexes in the stored status
	succeededIndexes indexes // all succeeded indexes, stored or not
	failedIndexes    indexes // all indexes that have failed permanently, stored or not

	// The UIDs in the stored status.uncountedTerminatedPods.
	uncountedFailed, uncountedSucceeded sets.Set[types.UID]

	storedEnding *batchv1.JobCondition // the stored interim condition, or nil while the Job runs

	succeeded, failures int // totals of pods or indexes, whether the status counts them yet or not
}

func observe(v fsm.View, j *batchv1.Job, all []*corev1.Pod, now time.Time) *observed {
	o := &observed{view: v, now: now, job: j, pods: all, uncountedFailed: sets.New[types.UID](), uncountedSucceeded: sets.New[types.UID]()}
	slices.SortStableFunc(o.pods, func(a, b *corev1.Pod) int { return cmp.Compare(indexOf(a), indexOf(b)) })
	if u := j.Status.UncountedTerminatedPods; u != nil {
		o.uncountedSucceeded.Insert(u.Succeeded...)
		o.uncountedFailed.Insert(u.Failed...)
	}
	for _, pod := range all {
		switch {
		case podutil.Active(pod):
			o.live = append(o.live, pod)
		case !podrules.HasEnded(pod):
			o.terminating = append(o.terminating, pod)
		}
	}
	for _, interim := range []batchv1.JobConditionType{batchv1.JobFailureTarget, batchv1.JobSuccessCriteriaMet} {
		if jobutil.Is(&j.Status, interim) {
			o.storedEnding = jobutil.Condition(&j.Status, interim)
		}
	}
	o.count()
	return o
}

// count finds out how many pods and indexes have succeeded and failed, whether the status says so already or not.
func (o *observed) count() {
	o.succeeded = int(o.job.Status.Succeeded) + len(o.uncountedSucceeded)
	o.failures = int(o.job.Status.Failed) + len(o.uncountedFailed)
	for _, pod := range o.pods {
		switch {
		case !isTracked(pod) || !o.valid(pod):
		case pod.Status.Phase == corev1.PodSucceeded && !o.uncountedSucceeded.Has(pod.UID):
			o.succeeded++
		case o.failed(pod) && !o.uncountedFailed.Has(pod.UID) && applyFailurePolicy(o.job.Spec.PodFailurePolicy, pod).counts():
			o.failures++
		}
	}
	if !indexed(o.job) {
		return
	}
	o.storedSucceeded = parseIndexes(o.job.Status.CompletedIndexes, o.completions())
	var succeeded []int
	for _, pod := range o.pods {
		if isTracked(pod) && o.valid(pod) && pod.Status.Phase == corev1.PodSucceeded {
			succeeded = append(succeeded, indexOf(pod))
		}
	}
	o.succeededIndexes = o.storedSucceeded.union(single(succeeded...))
	o.succeeded = o.succeededIndexes.total()
	if o.job.Spec.BackoffLimitPerIndex != nil {
		o.countFailedIndexes()
		o.findAwaitingRetry()
	}
}

func (o *observed) countFailedIndexes() {
	if o.job.Status.FailedIndexes != nil {
		o.failedIndexes = parseIndexes(*o.job.Status.FailedIndexes, o.completions())
	}
	var failed []int
	for _, pod := range o.pods {
		if !isTracked(pod) || !o.valid(pod) || !o.failed(pod) {
			continue
		}
		v := applyFailurePolicy(o.job.Spec.PodFailurePolicy, pod)
		outOfRetries := v.counts() && annotatedCount(pod, batchv1.JobIndexFailureCountAnnotation) >= int(*o.job.Spec.BackoffLimitPerIndex)
		if v.action == batchv1.PodFailurePolicyActionFailIndex || outOfRetries {
			failed = append(failed, indexOf(pod))
		}
	}
	o.failedIndexes = o.failedIndexes.union(single(failed...))
}

// findAwaitingRetry finds the last failed pod of each index that will get another pod.
func (o *observed) findAwaitingRetry() {
	o.awaitingRetry = map[int]*corev1.Pod{}
	settled := o.succeededIndexes.union(o.failedIndexes).union(indexesOf(o.live))
	for _, pod := range o.pods {
		if !isTracked(pod) || !o.valid(pod) || !o.failed(pod) || settled.has(indexOf(pod)) {
			continue
		}
		last := o.awaitingRetry[indexOf(pod)]
		if last == nil || (failuresBefore(last) <= failuresBefore(pod) && !endedAt(pod).Before(endedAt(last))) {
			o.awaitingRetry[indexOf(pod)] = pod
		}
	}
}

// valid reports whether a pod counts for the job. In an indexed job, the pod needs an index below the completions.
func (o *observed) valid(pod *corev1.Pod) bool {
	index := indexOf(pod)
	return !indexed(o.job) || (index != noIndex && index < o.completions())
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

// completions returns how many pods must succeed. The Job must have spec.completions.
func (o *observed) completions() int { return int(*o.job.Spec.Completions) }

// complete reports whether enough pods have succeeded and none is left.
func (o *observed) complete() bool {
	if o.job.Spec.Completions == nil {
		return o.succeeded > 0 && len(o.live) == 0
	}
	return o.succeeded >= o.completions() && len(o.live) == 0
}

func (o *observed) timestamp() *metav1.Time {
	at := metav1.NewTime(o.now.Truncate(time.Second))
	return &at
}
