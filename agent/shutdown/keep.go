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
	// standInTimeout bounds the wait for the leader, which may be down, and does not answer for a pod that gets no stand-in.
	standInTimeout = time.Second
	standInPoll    = 20 * time.Millisecond
)

// staysOnNode reports whether a pod should wait for the machine to come back. The leader then treats it like any pod of a lost node.
// All other pods terminate, because their controllers can replace them at once and without a loss.
func staysOnNode(pod *corev1.Pod) bool {
	if pod.Spec.RestartPolicy != corev1.RestartPolicyAlways || pod.DeletionTimestamp != nil || oci.Static(pod) {
		return false
	}
	storage := podrules.StorageOf(&pod.Spec)
	hasFilesHere := storage.WritesHostPath || storage.IsOnlyScratch()
	return hasFilesHere || hasAskedForStandIn(pod) || metav1.GetControllerOfNoCopy(pod) == nil
}

func hasAskedForStandIn(pod *corev1.Pod) bool {
	return isReplica(pod) && pod.Annotations[podrules.MoveAnnotation] != ""
}

func isReplica(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && owner.Kind == "ReplicaSet"
}

// awaitStandInRequests gives the leader time to mark the pods that get stand-ins. The pods keep serving meanwhile.
func (m *Manager) awaitStandInRequests(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	mayStillAsk := func(pod *corev1.Pod) bool {
		return isReplica(pod) && podutil.Active(pod) && !podrules.StorageOf(&pod.Spec).Shared && !staysOnNode(pod)
	}
	for slices.ContainsFunc(m.parts.List(), mayStillAsk) && sleep.For(ctx, standInPoll) {
	}
}
