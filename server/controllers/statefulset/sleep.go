package statefulset

import "k8s.io/apimachinery/pkg/api/equality"

// sleep deletes all pods of a sleeping StatefulSet at once. It leaves the owners of the claims alone, so the retention policy
// does not take this for a scale-down. The status keeps its observedGeneration, because a newer generation is what wakes the set.
func (s *set) sleep() {
	for _, pod := range s.pods {
		if !terminating(pod) {
			s.delete(pod)
		}
	}
	next := s.sts.DeepCopy()
	s.count(&next.Status)
	if !equality.Semantic.DeepEqual(s.sts.Status, next.Status) {
		s.plan.UpdateStatus(resource, next)
	}
}
