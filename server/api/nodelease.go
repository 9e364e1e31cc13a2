package api

import (
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
)

// nodeLeaseSeconds is the duration of a kubelet's Lease.
const nodeLeaseSeconds = 40

// withRenewedLease returns a node's Lease as if the agent had renewed it. The renewal time is now or, for a lost node, the
// time when the leader declared it lost. The stored Lease has no renewal time, because an idle cluster writes nothing.
// Other objects, and Leases that a client renews, are returned unchanged.
//
// Only a linearizable get shows the renewal. A stale view may have missed the loss of the node. A list fills caches, in which
// no event would follow, so the Lease would seem to expire.
func withRenewedLease(v fsm.View, o *fsm.Object, now time.Time) *fsm.Object {
	lease, ok := o.Value.(*coordinationv1.Lease)
	if !ok || o.Namespace != corev1.NamespaceNodeLease || lease.Spec.RenewTime != nil || lease.Spec.LeaseDurationSeconds != nil {
		return o
	}
	// The lookup fails if the Node does not exist, and the Lease is then returned unchanged.
	node, err := stored[*corev1.Node](v, fsm.Key{Resource: "nodes", Name: o.Name})
	if err != nil || len(lease.OwnerReferences) == 0 || lease.OwnerReferences[0].UID != node.UID {
		return o
	}
	if fence.Lost(node) {
		now = podrules.NodeReadyCondition(node).LastTransitionTime.Time
	}
	lease = lease.DeepCopy()
	lease.Spec.RenewTime = ptr.To(metav1.NewMicroTime(now))
	lease.Spec.LeaseDurationSeconds = ptr.To[int32](nodeLeaseSeconds)
	return &fsm.Object{Key: o.Key, Revision: o.Revision, Value: lease}
}
