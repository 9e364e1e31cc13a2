package nodelifecycle

import (
	"math"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/server/objects/failover"
)

// maxSeconds is the longest toleration that fits into a time.Duration.
const maxSeconds = math.MaxInt64 / int64(time.Second)

// addedAt returns when a taint was added. A taint without that time was added now; package nodehealth notes the time.
//
// The stored time is truncated to the second, which would cost the default toleration up to half of its length. So a taint
// from the second in which the agent was lost counts from the loss itself.
func addedAt(taint *corev1.Taint, lostAt, now time.Time) time.Time {
	switch {
	case taint.TimeAdded == nil:
		return now
	case lostAt.Truncate(time.Second).Equal(taint.TimeAdded.Time):
		return lostAt
	}
	return taint.TimeAdded.Time
}

// tolerates returns until when the pod tolerates a NoExecute taint: its shortest matching toleration, counted from since.
func tolerates(pod *corev1.Pod, taint *corev1.Taint, defaultSeconds int64, quick bool, since time.Time) (until time.Time, forever bool) {
	matched := false
	shortest := maxSeconds
	for i := range pod.Spec.Tolerations {
		t := &pod.Spec.Tolerations[i]
		if nodeselector.Tolerates(t, taint) {
			matched = true
			shortest = min(shortest, seconds(pod, t, defaultSeconds, quick))
		}
	}
	if !matched {
		return since, false
	}
	return since.Add(time.Duration(shortest) * time.Second), shortest == maxSeconds
}

// seconds returns how long a toleration lasts. The short default counts only for a pod that is replaced quickly.
// Admission cannot always tell: the pod's volume is bound later, and the pod may be orphaned.
func seconds(pod *corev1.Pod, t *corev1.Toleration, defaultSeconds int64, quick bool) int64 {
	switch {
	case t.TolerationSeconds == nil:
		return maxSeconds
	case !quick && failover.IsDefault(pod, t, defaultSeconds):
		return max(defaultSeconds, failover.KubernetesSeconds)
	}
	return max(0, *t.TolerationSeconds)
}
