package nodehealth

import (
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// leaseGrace is how long a renewed Lease keeps its node alive, as in Kubernetes.
const leaseGrace = 40 * time.Second

const leases = "leases.coordination.k8s.io"

// leaseHolder returns the key of the Node that a node Lease belongs to.
func leaseHolder(_ fsm.View, o *fsm.Object) []fsm.Key {
	if o.Namespace != corev1.NamespaceNodeLease {
		return nil
	}
	return []fsm.Key{{Resource: "nodes", Name: o.Name}}
}

func leaseOf(v fsm.View, node string) *coordinationv1.Lease {
	o, ok := v.Get(fsm.Key{Resource: leases, Namespace: corev1.NamespaceNodeLease, Name: node})
	if !ok {
		return nil
	}
	return o.Value.(*coordinationv1.Lease)
}

// leaseEnds returns until when the Lease keeps alive a node that gossip does not know, such as a virtual node. It is zero
// if the node has no Lease or has never renewed it.
func leaseEnds(v fsm.View, node string) time.Time {
	lease := leaseOf(v, node)
	if lease == nil || lease.Spec.RenewTime == nil {
		return time.Time{}
	}
	return lease.Spec.RenewTime.Add(leaseGrace)
}

// ensureLease gives a node that gossip knows the Lease that people and tools look for. The stored Lease has no renewal
// time, because an idle cluster writes nothing. The API adds that time to a get.
func ensureLease(p *controllers.Plan, v fsm.View, node *corev1.Node, now time.Time) {
	if _, ok := v.Get(fsm.Key{Resource: "namespaces", Name: corev1.NamespaceNodeLease}); !ok || leaseOf(v, node.Name) != nil {
		return
	}
	acquired := metav1.NewMicroTime(now)
	p.Create(leases, &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: node.Name, OwnerReferences: []metav1.OwnerReference{
			{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}}},
		Spec: coordinationv1.LeaseSpec{HolderIdentity: &node.Name, AcquireTime: &acquired},
	})
}
