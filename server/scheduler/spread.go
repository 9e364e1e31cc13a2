package scheduler

import (
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules/nodeselector"
)

const (
	reasonSkew         = "node(s) didn't match pod topology spread constraints"
	reasonMissingLabel = reasonSkew + " (missing required label)"
)

// spreading is one topology spread constraint (KEP-895) of a pod, with the matching pods counted by domain.
type spreading struct {
	topology *topology
	maxSkew  int32
	self     int32 // 1 if the pod itself matches
	counts   []int32
	lowest   int32
	domains  int // how many there are

	of       *podCounts     // which pods are counted
	eligible func(int) bool // which nodes count; nil means all
	least    [2]int32       // the lowest counts of two domains as they were prepared
	leastAt  int32          // the domain of the first
}

// checkSpread enforces the pod's DoNotSchedule constraints.
func checkSpread(cache *clusterCache, pod *corev1.Pod) check {
	all := cache.spreadings(pod, corev1.DoNotSchedule)
	if len(all) == 0 {
		return check{}
	}
	return check{
		moved: func(p *placed, n int32) {
			for i := range all {
				if all[i].counted(p.on.slot) && cache.affinity.counts(all[i].of, p) {
					all[i].move(all[i].topology.of[p.on.slot], n)
				}
			}
		},
		admits: func(slot int) bool {
			for i := range all {
				if !all[i].admits(slot) {
					return false
				}
			}
			return true
		},
		hopeless: func(slot int) bool {
			return slices.ContainsFunc(all, func(s spreading) bool { return s.topology.of[slot] < 0 })
		},
		why: func(slot int) []string {
			for i := range all {
				if all[i].topology.of[slot] < 0 {
					return []string{reasonMissingLabel}
				}
				if !all[i].admits(slot) {
					break
				}
			}
			return []string{reasonSkew}
		},
	}
}

func (s *spreading) admits(slot int) bool {
	at := s.topology.of[slot]
	return at >= 0 && s.counts[at]+s.self-s.lowest <= s.maxSkew
}

func (s *spreading) counted(slot int) bool {
	return s.topology.of[slot] >= 0 && (s.eligible == nil || s.eligible(slot))
}

// move adds n pods to the domain at. All other domains must still have their prepared counts.
func (s *spreading) move(at, n int32) {
	s.counts[at] += n
	others := s.least[0]
	if at == s.leastAt {
		others = s.least[1]
	}
	s.lowest = min(others, s.counts[at])
}

// spreadings evaluates the pod's constraints whose whenUnsatisfiable is action. A domain counts if it has an eligible node:
// one with the labels of all these constraints, which also passes the constraint's nodeAffinityPolicy and nodeTaintsPolicy.
func (cache *clusterCache) spreadings(pod *corev1.Pod, action corev1.UnsatisfiableConstraintAction) []spreading {
	var constraints []*corev1.TopologySpreadConstraint
	for i := range pod.Spec.TopologySpreadConstraints {
		if c := &pod.Spec.TopologySpreadConstraints[i]; c.WhenUnsatisfiable == action {
			constraints = append(constraints, c)
		}
	}
	if len(constraints) == 0 {
		return nil
	}
	keys := make([]*topology, len(constraints))
	for i, c := range constraints {
		keys[i] = cache.topologies.topology(c.TopologyKey)
	}
	all := make([]spreading, len(constraints))
	for i, c := range constraints {
		all[i] = cache.spread(pod, spreadTerm(pod, c), keys[i], cache.eligible(pod, c, keys))
		all[i].maxSkew = c.MaxSkew
		if c.MinDomains != nil && all[i].domains < int(*c.MinDomains) {
			all[i].lowest = 0
			all[i].least = [2]int32{}
		}
	}
	return all
}

// eligible returns a function that reports whether a node counts for the constraint. nil means that all nodes count.
func (cache *clusterCache) eligible(pod *corev1.Pod, c *corev1.TopologySpreadConstraint, keys []*topology) func(slot int) bool {
	chosen := cache.topologies.required(pod)
	if c.NodeAffinityPolicy != nil && *c.NodeAffinityPolicy == corev1.NodeInclusionPolicyIgnore {
		chosen = nil
	}
	strict := c.NodeTaintsPolicy != nil && *c.NodeTaintsPolicy == corev1.NodeInclusionPolicyHonor && cache.any(tainted)
	if chosen == nil && !strict && len(keys) == 1 {
		return nil
	}
	return func(slot int) bool {
		for _, k := range keys {
			if k.of[slot] < 0 {
				return false
			}
		}
		return (chosen == nil || chosen.has[slot]) && (!strict || nodeselector.Untolerated(cache.slots[slot].obj, pod) == nil)
	}
}

// spread counts the matching pods by domain.
func (cache *clusterCache) spread(pod *corev1.Pod, t podMatcher, topo *topology, eligible func(int) bool) spreading {
	s := spreading{topology: topo, counts: make([]int32, len(topo.domains)), of: cache.affinity.podCounts(true, t), eligible: eligible,
		least: [2]int32{math.MaxInt32, math.MaxInt32}}
	if t.matches(pod, cache.namespaces) {
		s.self = 1
	}
	here := make([]bool, len(s.counts))
	for _, slot := range cache.order {
		if s.counted(slot) {
			s.counts[topo.of[slot]] += s.of.on[slot]
			here[topo.of[slot]] = true
		}
	}
	for at, is := range here {
		if !is {
			continue
		}
		s.domains++
		if n := s.counts[at]; n < s.least[0] {
			s.least = [2]int32{n, s.least[0]}
			s.leastAt = int32(at)
		} else {
			s.least[1] = min(s.least[1], n)
		}
	}
	s.lowest = s.least[0]
	return s
}
