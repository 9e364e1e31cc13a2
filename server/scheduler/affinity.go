package scheduler

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Why a node is refused for the pods that are on it or near it.
const (
	reasonAffinity             = "node(s) didn't match pod affinity rules"
	reasonAntiAffinity         = "node(s) didn't match pod anti-affinity rules"
	reasonExistingAntiAffinity = "node(s) didn't satisfy existing pods anti-affinity rules"
)

// domainCounts is the number of matching pods in each domain of a topology.
type domainCounts struct {
	topology *topology
	counts   []int32
	all      int32      // in all domains
	of       *podCounts // which pods match; nil if counts belongs to an affinityTerm, which keeps it current
}

func (n *domainCounts) at(slot int) int32 {
	at := n.topology.of[slot]
	if at < 0 || int(at) >= len(n.counts) {
		return 0
	}
	return n.counts[at]
}

// countByDomain sums the counts of the nodes in each domain of the topology key.
func (cache *clusterCache) countByDomain(key string, t *podCounts) domainCounts {
	n := domainCounts{topology: cache.topologies.topology(key), of: t}
	n.counts = make([]int32, len(n.topology.domains))
	if t.all == 0 {
		return n
	}
	for _, slot := range cache.order {
		if at := n.topology.of[slot]; at >= 0 {
			n.counts[at] += t.on[slot]
			n.all += t.on[slot]
		}
	}
	return n
}

// moved returns a check.moved function that keeps the counts up to date.
func (cache *clusterCache) moved(all []domainCounts) func(*placed, int32) {
	return func(p *placed, by int32) {
		for i := range all {
			n := &all[i]
			if at := n.topology.of[p.on.slot]; at >= 0 && cache.affinity.counts(n.of, p) {
				n.counts[at] += by
				n.all += by
			}
		}
	}
}

// checkAffinity requires, in the node's domain of every term, a pod that matches all terms. The first pod of a group
// with affinity to itself may go anywhere.
func checkAffinity(cache *clusterCache, pod *corev1.Pod) check {
	written, _ := required(pod)
	if len(written) == 0 {
		return check{}
	}
	var terms []podMatcher
	self := true
	for i := range written {
		t := termOf(pod, &written[i])
		self = self && t.matches(pod, cache.namespaces)
		terms = append(terms, t)
	}
	matching := cache.affinity.podCounts(false, terms...)
	var all []domainCounts
	for i := range written {
		all = append(all, cache.countByDomain(written[i].TopologyKey, matching))
	}
	return check{
		moved: cache.moved(all),
		admits: func(slot int) bool {
			first := self && !slices.ContainsFunc(all, func(n domainCounts) bool { return n.all > 0 })
			for i := range all {
				if all[i].topology.of[slot] < 0 || (!first && all[i].at(slot) == 0) {
					return false
				}
			}
			return true
		},
		why: always(reasonAffinity),
	}
}

// checkAntiAffinity refuses a node if a pod in its domain matches an anti-affinity term.
func checkAntiAffinity(cache *clusterCache, pod *corev1.Pod) check {
	_, written := required(pod)
	var all []domainCounts
	for i := range written {
		if t := cache.affinity.podCounts(false, termOf(pod, &written[i])); t.all > 0 {
			all = append(all, cache.countByDomain(written[i].TopologyKey, t))
		}
	}
	c := none(all, reasonAntiAffinity)
	c.moved = cache.moved(all)
	return c
}

// checkExistingAntiAffinity refuses a node if a pod in its domain has anti-affinity to the new pod.
func checkExistingAntiAffinity(cache *clusterCache, pod *corev1.Pod) check {
	var all []domainCounts
	for _, term := range cache.affinity.termsMatching(pod, true) {
		all = append(all, domainCounts{topology: cache.topologies.topology(term.key), counts: term.byDomain})
	}
	return none(all, reasonExistingAntiAffinity)
}

// none admits the nodes whose domains have no matching pod.
func none(all []domainCounts, reason string) check {
	if len(all) == 0 {
		return check{}
	}
	return check{
		admits: func(slot int) bool {
			for i := range all {
				if all[i].at(slot) > 0 {
					return false
				}
			}
			return true
		},
		why: always(reason),
	}
}
