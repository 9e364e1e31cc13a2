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

// staysOnNode reports whether a pod waits for the machine to come back, as it would after a power cut. It does unless it cannot run
// again, or the leader has found that a replacement would lack nothing.
func staysOnNode(pod *corev1.Pod) bool {
	mayRunAgain := pod.Spec.RestartPolicy != corev1.RestartPolicyNever && pod.DeletionTimestamp == nil && !isPartlyFinished(pod)
	return mayRunAgain && pod.Annotations[podrules.ShutdownAnnotation] != podrules.TerminateAtShutdown
}

// isPartlyFinished reports whether a container has succeeded for good. The API never lets it run again, and the reboot erases whatever
// it has left in memory for the other containers, so only a new pod is sure to get the right result.
func isPartlyFinished(pod *corev1.Pod) bool {
	hasSucceeded := func(s corev1.ContainerStatus) bool {
		return s.State.Terminated != nil && s.State.Terminated.ExitCode == 0
	}
	return pod.Spec.RestartPolicy == corev1.RestartPolicyOnFailure && slices.ContainsFunc(pod.Status.ContainerStatuses, hasSucceeded)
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
