package statefulset

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// A node can reject every pod of a template. Without a delay, the replacements would fill all of the node's pod slots.
const (
	// rejectedMinAge is how old a rejected pod must be before it is replaced.
	rejectedMinAge = 10 * time.Second
	// rejectedPerPlan is how many rejected pods of a Parallel set one plan may delete. Each pod that is younger than
	// rejectedMinAge and has no IP address reduces that number by one.
	//
	// The resulting rate is twice as high: 20 replacements in 10 s. A replacement takes two plans, and a pod counts as young
	// only once it is stored. The first plan deletes 10 pods. The second creates their replacements, which do not count
	// yet, so it deletes 10 more. The third sees 10 young pods, and only creates the remaining 10.
	rejectedPerPlan = 10
)

// dueRejected returns the rejected pods that may be replaced now. The oldest go first, so each pod gets its turn.
func (s *set) dueRejected() (due []*corev1.Pod) {
	if !slices.ContainsFunc(s.replicas, podrules.WasRejected) {
		return nil
	}
	room := rejectedPerPlan
	for _, pod := range s.replicas {
		// A missing pod's placeholder has a zero creation time, so it matches neither case.
		replaceAt := pod.CreationTimestamp.Add(rejectedMinAge)
		switch {
		case s.now.Before(replaceAt) && pod.Status.PodIP == "":
			s.plan.At(replaceAt)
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
