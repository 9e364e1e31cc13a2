package api

import (
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/podrules"
)

// nodeLeaseSeconds is the duration of a kubelet's Lease.
const nodeLeaseSeconds = 40

// renewed returns a node's Lease as if the agent had renewed it: now, or last when the leader gave the node up. The stored
// Lease has no renewal, because an idle cluster writes nothing. Other objects, and Leases that a client renews, stay as they are.
//
// Only a linearizable get shows the renewal. A stale view may have missed the loss of the node. A list fills caches, in which
// no event would follow, so the Lease would seem to expire.
func renewed(v fsm.View, o *fsm.Object, now time.Time) *fsm.Object {
	lease, ok := o.Value.(*coordinationv1.Lease)
	if !ok || o.Namespace != corev1.NamespaceNodeLease || lease.Spec.RenewTime != nil || lease.Spec.LeaseDurationSeconds != nil {
		return o
	}
	node, err := stored[*corev1.Node](v, fsm.Key{Resource: "nodes", Name: o.Name})
	if err != nil || len(lease.OwnerReferences) == 0 || lease.OwnerReferences[0].UID != node.UID {
		return o
	}
	if fence.Lost(node) {
		now = podrules.NodeReadyCondition(node).LastTransitionTime.Time
	}
	lease = lease.DeepCopy()
	lease.Spec.RenewTime, lease.Spec.LeaseDurationSeconds = ptr.To(metav1.NewMicroTime(now)), ptr.To[int32](nodeLeaseSeconds)
	return &fsm.Object{Key: o.Key, Revision: o.Revision, Value: lease}
}
