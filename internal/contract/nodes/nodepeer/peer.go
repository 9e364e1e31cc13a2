package nodepeer

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
)

// The query Parameter=View asks for the view of all objects, as JSON. A request with a selector gets whole objects.
const (
	Parameter = "view"
	View      = "peer"
)

// annotations are the annotations that agents read from other Nodes.
var annotations = []string{fence.Annotation, "holt.dev/gossip-port", "holt.dev/overlay", "holt.dev/proxy-tunnel", nodenet.ForcedAnnotation,
	nodenet.OfferAnnotation, nodenet.EncryptionAnnotation, nodenet.TrialAnnotation, nodenet.OutsideAnnotation, nodenet.MTUAnnotation,
	nodenet.SilentRelaysAnnotation}

// Peer is the view of one Node. Its JSON is that of a Node, without the empty fields that a Node always has.
type Peer struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              corev1.NodeSpec `json:"spec"`
	Status            status          `json:"status"`
}

type status struct {
	Addresses  []corev1.NodeAddress `json:"addresses,omitempty"`
	Conditions []condition          `json:"conditions,omitempty"` // only Ready
}

type condition struct {
	Type   corev1.NodeConditionType `json:"type"`
	Status corev1.ConditionStatus   `json:"status"`
}

// Of returns the view of a Node. It shares the Node's labels, subnets and addresses.
func Of(n *corev1.Node) *Peer {
	p := &Peer{
		ObjectMeta: metav1.ObjectMeta{Name: n.Name, UID: n.UID, ResourceVersion: n.ResourceVersion,
			DeletionTimestamp: n.DeletionTimestamp, Labels: n.Labels, Annotations: map[string]string{}},
		Spec:   corev1.NodeSpec{PodCIDR: n.Spec.PodCIDR, PodCIDRs: n.Spec.PodCIDRs},
		Status: status{Addresses: n.Status.Addresses},
	}
	for _, key := range annotations {
		if value, ok := n.Annotations[key]; ok {
			p.Annotations[key] = value
		}
	}
	if ready := podrules.NodeReadyCondition(n); ready != nil {
		p.Status.Conditions = []condition{{ready.Type, ready.Status}}
	}
	return p
}

// Changed reports whether other nodes must learn of a change. They learn of each change of a lost Node, because a witness
// confirms a loss only at the revision that the leader names. See fence.Testify.
func Changed(old, now *corev1.Node) bool {
	a := Of(old)
	b := Of(now)
	return fence.Lost(now) || a.UID != b.UID || !a.DeletionTimestamp.Equal(b.DeletionTimestamp) ||
		!maps.Equal(a.Labels, b.Labels) || !maps.Equal(a.Annotations, b.Annotations) ||
		a.Spec.PodCIDR != b.Spec.PodCIDR || !slices.Equal(a.Spec.PodCIDRs, b.Spec.PodCIDRs) ||
		!slices.Equal(a.Status.Addresses, b.Status.Addresses) || !slices.Equal(a.Status.Conditions, b.Status.Conditions)
}
