package statefulset

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/podrules/podutil"
)

// maxUnavailable returns how many pods may be unavailable during a rolling update.
func (s *set) maxUnavailable() int {
	r := s.sts.Spec.UpdateStrategy.RollingUpdate
	if r == nil || r.MaxUnavailable == nil {
		return 1
	}
	n, err := intstr.GetScaledValueFromIntOrPercent(r.MaxUnavailable, int(*s.sts.Spec.Replicas), false)
	if err != nil {
		return 1 // validation rejects such a value
	}
	return max(1, n)
}

// roll deletes pods of an old revision, from the highest ordinal down. In a Parallel set, pods that are already
// unavailable are deleted regardless of the budget. Otherwise a broken revision could never be replaced.
func (s *set) roll() {
	old := s.outdated()
	budget := s.maxUnavailable() - s.missing
	for _, pod := range s.replicas {
		if created(pod) && s.unavailable(pod) {
			budget--
		}
	}
	for _, pod := range old {
		switch {
		case s.wakesWithOldVersion(ordinal(pod)): // it is unavailable only because it is starting, or its turn has not come
		case !s.ordered() && !s.available(pod):
			s.delete(pod)
		case budget > 0:
			s.delete(pod)
			budget--
		}
	}
}

// outdated returns the active pods that the update still has to replace, highest ordinal first.
func (s *set) outdated() []*corev1.Pod {
	var old []*corev1.Pod
	for _, pod := range slices.Backward(s.replicas) {
		if s.isOutdated(pod) {
			old = append(old, pod)
		}
	}
	return old
}

func (s *set) isOutdated(pod *corev1.Pod) bool {
	isAbovePartition := ordinal(pod) >= FirstOrdinal(s.sts)+partition(s.sts)
	return isAbovePartition && created(pod) && podutil.Active(pod) && !hasRevision(pod, s.update.name)
}
