package shutdown

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// decisionTimeout bounds the wait for the leader, which may be down, or too old to decide.
	decisionTimeout = 3 * time.Second
	decisionPoll    = 20 * time.Millisecond
)

// staysOnNode reports whether a pod waits for the machine to come back, as it would after a power cut.
func staysOnNode(pod *corev1.Pod) bool {
	if pod.Spec.RestartPolicy == corev1.RestartPolicyNever || pod.DeletionTimestamp != nil {
		return false
	}
	if decision := pod.Annotations[podrules.ShutdownAnnotation]; decision != "" {
		return decision == podrules.StayAtShutdown
	}
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner == nil || owner.Kind != "Job" // the restart might exhaust its Job's backoff limit
}

// awaitDecisions waits until the leader has decided about all pods that have a controller. The pods keep serving meanwhile.
func (m *Manager) awaitDecisions(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	isUndecided := func(pod *corev1.Pod) bool {
		hasController := metav1.GetControllerOfNoCopy(pod) != nil && !oci.Static(pod)
		return hasController && podutil.Active(pod) && pod.Annotations[podrules.ShutdownAnnotation] == ""
	}
	for slices.ContainsFunc(m.parts.List(), isUndecided) {
		if !sleep.For(ctx, decisionPoll) {
			return
		}
	}
}
