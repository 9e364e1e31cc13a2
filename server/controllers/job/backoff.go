package job

import (
	"math"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// failureBackoff sets the delay before a failed pod is replaced.
var failureBackoff = backoff.Policy{First: 10 * time.Second, Max: 10 * time.Minute}

// backoffUntil returns the end of the backoff for the pods that failed since the last success. It is zero if none did.
func (o *observed) backoffUntil() time.Time {
	var success, failure time.Time
	for _, pod := range o.pods {
		if at := endedAt(pod); pod.Status.Phase == corev1.PodSucceeded && at.After(success) {
			success = at
		}
	}
	failures := 0
	for _, pod := range o.pods {
		at := endedAt(pod)
		if !o.failed(pod) || !at.After(success) || o.beforeStart(at) {
			continue
		}
		failures++
		if at.After(failure) {
			failure = at
		}
	}
	if failures == 0 {
		return time.Time{}
	}
	return failure.Add(failureBackoff.After(failures))
}

// beforeStart reports whether at is before the job was started or last resumed.
func (o *observed) beforeStart(at time.Time) bool {
	return o.job.Status.StartTime != nil && at.Before(o.job.Status.StartTime.Time)
}

// indexBackoffUntil returns the end of the backoff for a failed pod's index.
func indexBackoffUntil(failed *corev1.Pod) time.Time {
	if failed == nil {
		return time.Time{}
	}
	return endedAt(failed).Add(failureBackoff.After(failuresBefore(failed) + 1))
}

// failuresBefore returns how many earlier pods of the pod's index failed, including ignored failures.
func failuresBefore(pod *corev1.Pod) int {
	return annotatedCount(pod, batchv1.JobIndexFailureCountAnnotation) + annotatedCount(pod, batchv1.JobIndexIgnoredFailureCountAnnotation)
}

// annotatedCount reads a count from an annotation. It returns 0 for an invalid value, because users can edit annotations.
func annotatedCount(pod *corev1.Pod, annotation string) int {
	n, err := strconv.Atoi(pod.Annotations[annotation])
	if err != nil || n < 0 || n > math.MaxInt32 {
		return 0
	}
	return n
}

// endedAt returns when a pod finished: when its last container exited, or else when it became unready, or else when its
// deletion was requested.
func endedAt(pod *corev1.Pod) time.Time {
	if at := containersEnded(pod); !at.IsZero() {
		return at
	}
	if c := podutil.Condition(pod, corev1.PodReady); c != nil && c.Status == corev1.ConditionFalse && !c.LastTransitionTime.IsZero() {
		return c.LastTransitionTime.Time
	}
	if pod.DeletionTimestamp != nil {
		return pod.DeletionTimestamp.Add(-time.Duration(ptr.Deref(pod.DeletionGracePeriodSeconds, 0)) * time.Second)
	}
	return pod.CreationTimestamp.Time
}

// containersEnded returns when the last container or sidecar exited. It is zero unless all of them have.
func containersEnded(pod *corev1.Pod) time.Time {
	sidecars := map[string]bool{}
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		sidecars[c.Name] = podrules.IsSidecar(c)
	}
	var last time.Time
	statuses := pod.Status.ContainerStatuses
	for i := range pod.Status.InitContainerStatuses {
		if c := pod.Status.InitContainerStatuses[i]; sidecars[c.Name] {
			statuses = append(statuses[:len(statuses):len(statuses)], c)
		}
	}
	for i := range statuses {
		ended := statuses[i].State.Terminated
		if ended == nil || ended.FinishedAt.IsZero() {
			return time.Time{}
		}
		if ended.FinishedAt.After(last) {
			last = ended.FinishedAt.Time
		}
	}
	return last
}
