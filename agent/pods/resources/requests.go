package resources

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// subtract subtracts each amount of what from the list from. It ignores resources that from does not list.
func subtract(from, what corev1.ResourceList) {
	for name, q := range what {
		if left, counted := from[name]; counted {
			left.Sub(q)
			from[name] = left
		}
	}
}

// LeastRequests returns, for each resource, the smaller of the pod's desired and allocated requests. The scheduler counts at
// least this much for a pod during a resize. A nil Allocation gives the desired requests.
func (a Allocation) LeastRequests(pod *corev1.Pod) corev1.ResourceList {
	out := podrules.Requests(pod)
	if a == nil || len(out) == 0 || a.Matches(pod) {
		return out
	}
	allocated := podrules.Requests(a.ApplyTo(pod))
	for name, desired := range out {
		if desired.Cmp(allocated[name]) > 0 {
			out[name] = allocated[name]
		}
	}
	return out
}
