package scheduler

import (
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules/nodeselector"
)

// maxScore is the highest value of any one score.
const maxScore = 100.0

// scoreFunc gives each of the slots a score from 0 to maxScore.
type scoreFunc func(slots []int, scores []float64)

// score is one criterion for choosing among feasible nodes, like a Score plugin of Kubernetes.
type score struct {
	name   string
	weight float64
	// A local score reads one node at a time, and only the pod's fields in signature.
	local bool
	// prepare looks at the pod once. It returns nil if all nodes would get the same score.
	prepare func(*clusterCache, *corev1.Pod) scoreFunc
}

// defaultScores has the scores and weights of Kubernetes' default scheduler.
var defaultScores = []score{
	{"NodeResourcesFit", 1, true, leastAllocated},
	{"NodeResourcesBalancedAllocation", 1, true, balanced},
	{"ImageLocality", 1, false, imageScore},
	{"VolumeBinding", 1, false, capacityScore},
	{"TaintToleration", 3, false, taintScore},
	{"NodeAffinity", 2, false, nodeAffinityScore},
	{"PodTopologySpread", 2, false, spreadScore},
	{"InterPodAffinity", 2, false, podAffinityScore},
	{"DynamicResources", 2, false, deviceScore},
}

// packing fills nodes one after the other.
var packing = []score{
	{"NodeResourcesFit", 1, true, mostAllocated},
	{"ImageLocality", 1, false, imageScore},
	{"TaintToleration", 3, false, taintScore},
	{"NodeAffinity", 2, false, nodeAffinityScore},
	{"PodTopologySpread", 2, false, constraintScore},
	{"InterPodAffinity", 2, false, podAffinityScore},
	{"DynamicResources", 2, false, deviceScore},
}

// scratch holds the buffers that successive decisions reuse.
type scratch struct {
	feasible []int
	scores   []float64
	total    []float64
}

// pick returns the slot with the highest total. Ties go to the first node by name, so the result is deterministic. known
// holds the sum of the local scores for every slot.
func (cache *clusterCache) pick(pod *corev1.Pod, slots []int, scores []score, known []float64) int {
	s := &cache.scratch
	s.scores = resize(s.scores, len(slots))
	s.total = resize(s.total, len(slots))
	for i, slot := range slots {
		s.total[i] = known[slot]
	}
	for _, r := range scores {
		if r.local {
			continue
		}
		fn := r.prepare(cache, pod)
		if fn == nil {
			continue
		}
		fn(slots, s.scores)
		for i, value := range s.scores {
			s.total[i] += r.weight * value
		}
	}
	top := 0
	for i, value := range s.total {
		if value > s.total[top] {
			top = i
		}
	}
	return slots[top]
}

func resize(s []float64, n int) []float64 { return slices.Grow(s[:0], n)[:n] }

// leastAllocated prefers nodes with the most free CPU and memory.
func leastAllocated(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	need := requests(pod)
	w := need.weighed()
	return func(slots []int, scores []float64) {
		scores = scores[:len(slots)]
		for i, slot := range slots {
			r := &cache.rooms[slot]
			c := float64(r.used[cpu]+w[cpu]) * r.share[cpu]
			m := float64(r.used[memory]+w[memory]) * r.share[memory]
			scores[i] = maxScore / 2 * (left(c) + left(m))
		}
	}
}

func left(used float64) float64 {
	if used > 1 { // faster than calling max
		return 0
	}
	return 1 - used
}

// mostAllocated prefers nodes with the least free CPU and memory.
func mostAllocated(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	least := leastAllocated(cache, pod)
	return func(slots []int, scores []float64) {
		least(slots, scores)
		for i := range scores {
			scores[i] = maxScore - scores[i]
		}
	}
}

// balanced prefers nodes on which CPU and memory run out together.
func balanced(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	need := requests(pod)
	if need.basic[cpu] == 0 && need.basic[memory] == 0 {
		return nil
	}
	return func(slots []int, scores []float64) {
		for i, slot := range slots {
			r := &cache.rooms[slot]
			c := left(float64(r.used[cpu]+need.basic[cpu]) * r.share[cpu])
			m := left(float64(r.used[memory]+need.basic[memory]) * r.share[memory])
			scores[i] = maxScore * (1 - math.Abs(c-m)/2)
		}
	}
}

// taintScore prefers nodes with few PreferNoSchedule taints that the pod does not tolerate.
func taintScore(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	if !cache.any(softTainted) {
		return nil
	}
	return func(slots []int, scores []float64) {
		for i, slot := range slots {
			scores[i] = 0
			if cache.rooms[slot].marks&softTainted == 0 {
				continue
			}
			for j := range cache.slots[slot].obj.Spec.Taints {
				if t := &cache.slots[slot].obj.Spec.Taints[j]; t.Effect == corev1.TaintEffectPreferNoSchedule && !nodeselector.Tolerated(pod, t) {
					scores[i]++
				}
			}
		}
		normalize(scores, true)
	}
}

// nodeAffinityScore prefers nodes that the pod's preferred node affinity selects.
func nodeAffinityScore(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	a := pod.Spec.Affinity
	if a == nil || a.NodeAffinity == nil || len(a.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution) == 0 {
		return nil
	}
	return func(slots []int, scores []float64) {
		clear(scores)
		terms := a.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution
		for i := range terms {
			chosen := cache.topologies.term(&terms[i].Preference)
			for j, slot := range slots {
				if chosen.has[slot] {
					scores[j] += float64(terms[i].Weight)
				}
			}
		}
		normalize(scores, false)
	}
}

// spreadScore prefers domains with few matching pods, by the pod's ScheduleAnyway constraints. Without any constraint it
// spreads the pods of one controller over nodes and zones.
func spreadScore(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	if len(pod.Spec.TopologySpreadConstraints) > 0 {
		return constraintScore(cache, pod)
	}
	t, owned := siblings(pod)
	if !owned || cache.affinity.podCounts(true, t).all == 0 {
		return nil
	}
	hosts := cache.spread(pod, t, cache.topologies.topology(corev1.LabelHostname), nil)
	zones := cache.spread(pod, t, cache.topologies.topology(corev1.LabelTopologyZone), nil)
	hosts.maxSkew = 3
	zones.maxSkew = 5
	return scoreSpreadings([]spreading{hosts, zones}, false)
}

func constraintScore(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	return scoreSpreadings(cache.spreadings(pod, corev1.ScheduleAnyway), true)
}

// scoreSpreadings weighs a domain's pods by the number of domains. If strict, a node without the label scores zero.
func scoreSpreadings(all []spreading, strict bool) scoreFunc {
	if len(all) == 0 {
		return nil
	}
	worth := make([][]float64, len(all)) // by domain
	for j := range all {
		weight := math.Log(float64(all[j].domains + 2))
		worth[j] = make([]float64, len(all[j].counts))
		for at, n := range all[j].counts {
			worth[j][at] = float64(n)*weight + float64(all[j].maxSkew-1)
		}
	}
	return func(slots []int, scores []float64) {
		clear(scores)
		for j := range all {
			of := all[j].topology.of
			worth := worth[j]
			for i, slot := range slots {
				if at := of[slot]; at >= 0 {
					scores[i] += worth[at]
				} else if strict {
					scores[i] = math.Inf(-1)
				}
			}
		}
		reverse(scores)
	}
}

// reverse makes the lowest score the best, and keeps the distances relative to the highest. Negative scores become 0.
func reverse(scores []float64) {
	low := math.Inf(1)
	high := 0.0
	for _, value := range scores {
		if value >= 0 {
			low = min(low, value)
			high = max(high, value)
		}
	}
	for i, value := range scores {
		switch {
		case value < 0:
			scores[i] = 0
		case high == 0:
			scores[i] = maxScore
		default:
			scores[i] = maxScore * (high + low - value) / high
		}
	}
}

// podAffinityScore sums the weights of the pod's preferred terms, and of the terms of placed pods that match the pod.
func podAffinityScore(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	var all []domainCounts
	var weights []float64
	note := func(t *corev1.PodAffinityTerm, weight int32) {
		if here := cache.affinity.podCounts(false, termOf(pod, t)); here.all > 0 {
			all = append(all, cache.countByDomain(t.TopologyKey, here))
			weights = append(weights, float64(weight))
		}
	}
	like, dislike := preferred(pod)
	for i := range like {
		note(&like[i].PodAffinityTerm, like[i].Weight)
	}
	for i := range dislike {
		note(&dislike[i].PodAffinityTerm, -dislike[i].Weight)
	}
	for _, term := range cache.affinity.termsMatching(pod, false) {
		all = append(all, domainCounts{topology: cache.topologies.topology(term.key), counts: term.byDomain})
		weights = append(weights, float64(term.weight))
	}
	if len(all) == 0 {
		return nil
	}
	return func(slots []int, scores []float64) {
		for i, slot := range slots {
			scores[i] = 0
			for j := range all {
				scores[i] += weights[j] * float64(all[j].at(slot))
			}
		}
		stretch(scores)
	}
}

// normalize scales scores that begin at 0 so that the highest is maxScore. With reverse, the highest becomes 0 instead.
func normalize(scores []float64, reverse bool) {
	top := slices.Max(scores)
	for i := range scores {
		if top > 0 {
			scores[i] *= maxScore / top
		}
		if reverse {
			scores[i] = maxScore - scores[i]
		}
	}
}

// stretch makes the lowest score 0 and the highest maxScore.
func stretch(scores []float64) {
	low := slices.Min(scores)
	high := slices.Max(scores)
	for i := range scores {
		if high > low {
			scores[i] = maxScore * (scores[i] - low) / (high - low)
		} else {
			scores[i] = 0
		}
	}
}
