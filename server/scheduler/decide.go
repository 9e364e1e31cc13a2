package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// decision is the node chosen for a pod, or the reasons why no node fits.
type decision struct {
	on      *node          // nil if no node admits it
	reasons map[string]int // the number of refusing nodes, by reason
	wakes   event          // the events that could make the pod fit
	soon    bool           // a write of this plan may help, so the pod needs no backoff
	open    []int          // slots that refuse the pod because of other pods, so preemption may help
}

// decide examines every node. nominated are pending pods of at least this pod's priority. They take room on their
// nominated nodes, but do not satisfy this pod's affinity.
func (cache *clusterCache) decide(pod *corev1.Pod, nominated []*placed, profile *Profile) decision {
	var withoutNominated []check // must also hold if the nominated pods never arrive
	if len(nominated) > 0 {
		withoutNominated = cache.checks(pod, func(f *filter) bool { return f.interPod })
	}
	for _, p := range nominated {
		cache.restore(p)
		defer cache.remove(p)
	}
	checks := append(cache.checks(pod, func(f *filter) bool { return !f.local }), withoutNominated...)
	known := cache.localScores(pod, profile).scores
	slots := cache.scratch.feasible[:0]
	for _, slot := range cache.order {
		if known[slot] != refusedScore {
			slots = append(slots, slot)
		}
	}
	for i := range checks {
		slots = keep(slots, checks[i].admits)
	}
	cache.scratch.feasible = slots[:0]
	if len(slots) == 0 {
		return cache.refused(append(cache.checks(pod, anyFilter), withoutNominated...))
	}
	slots = cache.attempt.provisioning.leastFailed(cache, slots)
	slots = cache.attempt.volumes.readiest(cache, slots)
	return decision{on: cache.slots[cache.pick(pod, slots, profile.scores, known)]}
}

// keep filters the slots in place, and returns the admitted ones.
func keep(slots []int, admits func(int) bool) []int {
	n := 0
	for _, slot := range slots {
		if admits(slot) {
			slots[n] = slot
			n++
		}
	}
	return slots[:n]
}

// refused sums up why no node admits a pod.
func (cache *clusterCache) refused(checks []check) decision {
	d := decision{reasons: map[string]int{}, wakes: nodeAdded}
	for _, slot := range cache.order {
		c := refusal(checks, slot)
		d.wakes |= c.wakes
		for _, reason := range c.why(slot) {
			d.reasons[reason]++
		}
		if !c.unresolvable && (c.hopeless == nil || !c.hopeless(slot)) {
			d.open = append(d.open, slot)
		}
	}
	return d
}

// summary formats the reasons as Kubernetes' scheduler does.
func summary(nodes int, reasons map[string]int) string {
	if nodes == 0 {
		return "no nodes available to schedule pods"
	}
	parts := make([]string, 0, len(reasons))
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		parts = append(parts, fmt.Sprintf("%d %s", reasons[reason], reason))
	}
	slices.Sort(parts)
	return fmt.Sprintf("0/%d nodes are available: %s.", nodes, strings.Join(parts, ", "))
}
