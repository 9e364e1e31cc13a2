package daemonset

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// surgeOf is how many of desired nodes may have a new pod beside an old one that serves.
func (s *set) surgeOf(desired int) int {
	r := s.ds.Spec.UpdateStrategy.RollingUpdate
	if r == nil {
		return 0
	}
	return scaled(r.MaxSurge, desired)
}

// unavailableOf is how many of desired nodes may be without a pod that serves.
func (s *set) unavailableOf(desired int) int {
	r := s.ds.Spec.UpdateStrategy.RollingUpdate
	if r == nil {
		return 1
	}
	n := scaled(r.MaxUnavailable, desired)
	if n == 0 && s.surgeOf(desired) == 0 {
		return 1 // or the update would never move
	}
	return n
}

func scaled(v *intstr.IntOrString, total int) int {
	if v == nil {
		return 0
	}
	n, err := intstr.GetScaledValueFromIntOrPercent(v, total, true)
	if err != nil {
		return 0 // refused by validation
	}
	return n
}

func (s *set) desired() int {
	n := 0
	for _, at := range s.places {
		if at.wanted {
			n++
		}
	}
	return n
}

// roll takes one step of a rolling update. Each node has one pod of each template at most by now.
func (s *set) roll() {
	if s.surgeOf(s.desired()) > 0 {
		s.rollBySurge()
		return
	}
	s.rollByDeletion()
}

// pair returns the node's pods of the present and of an old template, as far as they are not going.
func (s *set) pair(at *place) (newer, older *corev1.Pod) {
	for _, pod := range at.pods {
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

// rollByDeletion deletes old pods: those that do not serve anyway, and of the others as many as may be missing.
func (s *set) rollByDeletion() {
	missing := 0
	var candidates []*corev1.Pod
	for _, at := range s.places {
		if !at.wanted && len(at.pods) == 0 {
			continue
		}
		newer, older := s.pair(at)
		switch {
		case older == nil:
			if newer == nil || !s.available(newer) {
				missing++
			}
		case !s.available(older):
			s.delete(older)
			missing++
		default:
			candidates = append(candidates, older)
		}
	}
	for _, pod := range candidates[:max(0, min(s.unavailableOf(s.desired())-missing, len(candidates)))] {
		s.delete(pod)
	}
}

// rollBySurge makes new pods beside old ones, where these do not serve at once, and elsewhere as many as there may be.
// Old pods on nodes that are not to have one any more go last, when as many as are wanted serve elsewhere.
func (s *set) rollBySurge() {
	surging := 0
	serving := 0
	var candidates []*place
	var leaving []*corev1.Pod
	for _, at := range s.places {
		newer, older := s.pair(at)
		if pod := first(older, newer); pod != nil && s.available(pod) {
			serving++
		}
		switch {
		case older == nil:
		case newer != nil:
			surging++ // manage deletes the old one as soon as the new one serves
		case !at.wanted && !s.available(older):
			s.delete(older)
		case !at.wanted:
			leaving = append(leaving, older)
		case !s.available(older):
			s.make(at)
		default:
			candidates = append(candidates, at)
		}
	}
	desired := s.desired()
	for _, pod := range leaving[:max(0, min(serving-desired, len(leaving)))] {
		s.delete(pod)
	}
	for _, at := range candidates[:max(0, min(s.surgeOf(desired)-surging, len(candidates)))] {
		s.make(at)
	}
}

func first(a, b *corev1.Pod) *corev1.Pod {
	if a != nil {
		return a
	}
	return b
}
