package podmove

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/owners"
)

// claimTime is how long a new pod may be unschedulable only because its ephemeral volumes and ResourceClaims are being created.
const claimTime = 3 * time.Second

// IsCovered reports whether the pod has a stand-in that is available, so that deleting the pod costs its app nothing.
func IsCovered(v fsm.View, original *corev1.Pod, now time.Time) bool {
	standIn := StandInOf(v, original)
	return standIn != nil && podutil.Available(standIn, owners.ReplicaSetOf(v, original).Spec.MinReadySeconds, now)
}

// HasNoRoom reports whether the scheduler has found no node for a stand-in, and is not making room for it either.
func HasNoRoom(standIn *corev1.Pod, now time.Time) bool {
	scheduled := podutil.Condition(standIn, corev1.PodScheduled)
	isUnschedulable := scheduled != nil && scheduled.Reason == corev1.PodReasonUnschedulable && standIn.Spec.NodeName == ""
	return isUnschedulable && standIn.Status.NominatedNodeName == "" && now.Sub(standIn.CreationTimestamp.Time) >= claimTime
}
