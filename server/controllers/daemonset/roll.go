package daemonset

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// maxSurge returns how many of the desired nodes may run a new pod next to an available old one.
func (s *planner) maxSurge(desired int) int {
	r := s.ds.Spec.UpdateStrategy.RollingUpdate
	if r == nil {
		return 0
	}
	return scaled(r.MaxSurge, desired)
}

// maxUnavailable returns how many of the desired nodes may be without an available pod.
func (s *planner) maxUnavailable(desired int) int {
	r := s.ds.Spec.UpdateStrategy.RollingUpdate
	if r == nil {
		return 1
	}
	n := scaled(r.MaxUnavailable, desired)
	if n == 0 && s.maxSurge(desired) == 0 {
		return 1 // otherwise the update could never make progress
	}
	return n
}

func scaled(v *intstr.IntOrString, total int) int {
	if v == nil {
		return 0
	}
	n, err := intstr.GetScaledValueFromIntOrPercent(v, total, true)
	if err != nil {
		return 0 // validation rejects such values
	}
	return n
}

func (s *planner) desired() int {
	n := 0
	for _, node := range s.nodes {
		if node.shouldRun {
			n++
		}
	}
	return n
}

// roll takes one step of a rolling update. At this point, each node has at most one old and one new pod.
func (s *planner) roll() {
	if s.maxSurge(s.desired()) > 0 {
		s.rollBySurge()
		return
	}
	s.rollByDeletion()
}

// pair returns the node's pod of the current template and its pod of an old template. It ignores terminating pods.
func (s *planner) pair(node *nodeState) (newer, older *corev1.Pod) {
	for _, pod := range node.pods {
		switch {
		case pod.DeletionTimestamp != nil:
		case s.updated(pod):
			newer = pod
		default:
			older = pod
		}
	}
	return newer, older
}

// rollByDeletion deletes all old pods that are unavailable, and as many available ones as maxUnavailable allows.
func (s *planner) rollByDeletion() {
	unavailable := 0
	var candidates []*corev1.Pod
	for _, node := range s.nodes {
		if !node.shouldRun && len(node.pods) == 0 {
			continue
		}
		newer, older := s.pair(node)
		switch {
		case older == nil:
			if newer == nil || !s.available(newer) {
				unavailable++
			}
		case !s.available(older):
			s.deletePod(older)
			unavailable++
		default:
			candidates = append(candidates, older)
		}
	}
	allowed := s.maxUnavailable(s.desired()) - unavailable
	for _, pod := range firstN(candidates, allowed) {
		s.deletePod(pod)
	}
}

// rollBySurge creates new pods next to old ones. It does so immediately where the old pod is unavailable, and elsewhere
// as far as maxSurge allows. An available old pod on a node that should not have a pod is deleted last, once enough pods
// are available on other nodes.
func (s *planner) rollBySurge() {
	surging := 0
	availableCount := 0
	var candidates []*nodeState
	var leaving []*corev1.Pod
	for _, node := range s.nodes {
		newer, older := s.pair(node)
		if pod := firstNonNil(older, newer); pod != nil && s.available(pod) {
			availableCount++
		}
		switch {
		case older == nil:
		case newer != nil:
			surging++ // manage deletes the old one as soon as the new one is available
		case !node.shouldRun && !s.available(older):
			s.deletePod(older)
		case !node.shouldRun:
			leaving = append(leaving, older)
		case !s.available(older):
			s.createPod(node)
		default:
			candidates = append(candidates, node)
		}
	}
	desired := s.desired()
	for _, pod := range firstN(leaving, availableCount-desired) {
		s.deletePod(pod)
	}
	for _, node := range firstN(candidates, s.maxSurge(desired)-surging) {
		s.createPod(node)
	}
}

// firstN returns up to n items from the start of the list. n may be negative.
func firstN[T any](items []T, n int) []T {
	return items[:max(0, min(n, len(items)))]
}

func firstNonNil(a, b *corev1.Pod) *corev1.Pod {
	if a != nil {
		return a
	}
	return b
}
