package scheduler

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// nominate reserves room for the pending pod on the node.
func (r *round) nominate(pod *corev1.Pod, on string) {
	if n := r.state.cache.nodes[on]; n != nil {
		r.nominated = append(r.nominated, newPlaced(pod, n))
	}
}

// hold nominates the node on which the pod's volumes or devices are being prepared. The pod can go nowhere else afterwards.
// The same write sets the status of the pod's extended resources.
func (r *round) hold(pod *corev1.Pod, on string, extended *corev1.PodExtendedResourceClaimStatus) {
	r.clearNomination(keyOf(pod))
	r.nominate(pod, on)
	if pod.Status.NominatedNodeName != on || pod.Status.ExtendedResourceClaimStatus != extended {
		next := pod.DeepCopy()
		next.Status.NominatedNodeName = on
		next.Status.ExtendedResourceClaimStatus = extended
		r.plan.UpdateStatus("pods", next)
	}
}

// clearNomination releases the room that was reserved for the pod.
func (r *round) clearNomination(k podKey) {
	r.nominated = slices.DeleteFunc(r.nominated, func(p *placed) bool { return keyOf(p.pod) == k })
}

// nominatedAhead returns the other nominated pods of at least the pod's priority.
func (r *round) nominatedAhead(pod *corev1.Pod) []*placed {
	var others []*placed
	for _, p := range r.nominated {
		if p.pod.UID != pod.UID && priority(p.pod) >= priority(pod) {
			others = append(others, p)
		}
	}
	return others
}

func compareKeys(a, b podKey) int {
	if c := strings.Compare(a.Namespace, b.Namespace); c != 0 {
		return c
	}
	return strings.Compare(a.Name, b.Name)
}
