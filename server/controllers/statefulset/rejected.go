package statefulset

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// A node can reject every pod of a template. Without a pause, the replacements would take all of the node's places.
const (
	// patience is how old a rejected pod must be before it is replaced.
	patience = 10 * time.Second
	// batch is how many pods younger than that may be without an address while rejected pods are replaced in parallel.
	batch = 10
)

// dueRejected returns the rejected pods that may be replaced now. The oldest go first, so each pod gets its turn.
func (s *set) dueRejected() (due []*corev1.Pod) {
	if !slices.ContainsFunc(s.replicas, podrules.WasRejected) {
		return nil
	}
	room := batch
	for _, pod := range s.replicas {
		switch at := pod.CreationTimestamp.Add(patience); {
		case s.now.Before(at) && pod.Status.PodIP == "":
			s.plan.At(at)
			room--
		case podrules.WasRejected(pod) && !terminating(pod):
			due = append(due, pod)
		}
	}
	if s.ordered() {
		return due // step takes one at a time
	}
	slices.SortStableFunc(due, func(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	return due[:min(len(due), max(room, 0))]
}
