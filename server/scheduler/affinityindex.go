package scheduler

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/server/objects/podmove"
)

// podCountsBytes bounds the memory of all podCounts. Each has four bytes per slot.
const podCountsBytes = 32 << 20

// podAffinityIndex counts the matching pods on each node, and the affinity terms of placed pods in each domain. Every
// added or removed pod updates the index, so no filter scans all pods.
type podAffinityIndex struct {
	cache   *clusterCache
	counted map[string]*podCounts
	terms   map[string]*affinityTerm
	// counting and termsIn are keyed by namespace. The key "" holds the entries that may match in any namespace.
	counting map[string][]*podCounts
	siblings map[types.UID]*podCounts
	termsIn  map[string][]*affinityTerm
	owned    map[types.UID]sets.Set[*placed] // by controller
	slots    int
	// keepTerms keeps terms that no pod has any more. Preemption removes pods only briefly, and its checks still refer
	// to the terms.
	keepTerms bool
}

func newPodAffinityIndex(cache *clusterCache) podAffinityIndex {
	return podAffinityIndex{cache: cache, counted: map[string]*podCounts{}, terms: map[string]*affinityTerm{}, counting: map[string][]*podCounts{},
		siblings: map[types.UID]*podCounts{}, termsIn: map[string][]*affinityTerm{}, owned: map[types.UID]sets.Set[*placed]{}}
}

// podCounts is the number of pods on each node that match all of some terms. Pods with equal terms share the counts.
type podCounts struct {
	terms       []podMatcher
	skipLeaving bool    // pods that are leaving their node do not count
	on          []int32 // by slot
	all         int     // on all nodes
}

// affinityTerm is an affinity or anti-affinity term of placed pods. It counts the pods that have the term, by domain.
type affinityTerm struct {
	podMatcher
	id       string
	key      string // the topology's
	weight   int64  // 0 for required anti-affinity
	byDomain []int32
	refs     int
}

// podCounts returns the counts for the terms. The first call for these terms scans all pods, or those of their controller.
func (c *podAffinityIndex) podCounts(skipLeaving bool, terms ...podMatcher) *podCounts {
	id := podCountsID(skipLeaving, terms)
	if t := c.counted[id]; t != nil {
		return t
	}
	if len(c.counted)*4*(c.slots+1) > podCountsBytes {
		c.forget()
	}
	t := &podCounts{terms: terms, skipLeaving: skipLeaving, on: make([]int32, c.slots)}
	pods := maps.Values(c.cache.pods)
	if terms[0].owner != "" {
		pods = maps.Keys(c.owned[terms[0].owner])
	}
	for p := range pods {
		c.count(t, p, 1)
	}
	c.counted[id] = t
	switch {
	case terms[0].owner != "":
		c.siblings[terms[0].owner] = t
	case terms[0].wide != nil:
		c.counting[""] = append(c.counting[""], t)
	default:
		for _, ns := range terms[0].namespaces {
			c.counting[ns] = append(c.counting[ns], t)
		}
	}
	return t
}

func podCountsID(skipLeaving bool, terms []podMatcher) string {
	ids := make([]string, 0, len(terms)+1)
	for _, t := range terms {
		ids = append(ids, t.id)
	}
	if skipLeaving {
		ids = append(ids, "living")
	}
	return strings.Join(ids, "+")
}

// forget drops all podCounts. They are rebuilt on demand.
func (c *podAffinityIndex) forget() {
	clear(c.counted)
	clear(c.counting)
	clear(c.siblings)
}

// grow extends all counts to the number of slots.
func (c *podAffinityIndex) grow(slots int) {
	c.slots = slots
	for _, t := range c.counted {
		for len(t.on) < slots {
			t.on = append(t.on, 0)
		}
	}
}

// isLeaving reports whether the pod is terminating or is to be replaced by a stand-in. The spread must hold without such pods.
func isLeaving(pod *corev1.Pod) bool { return pod.DeletionTimestamp != nil || podmove.IsMoving(pod) }

// counts reports whether t counts the pod.
func (c *podAffinityIndex) counts(t *podCounts, p *placed) bool {
	if t.skipLeaving && isLeaving(p.pod) {
		return false
	}
	for i := range t.terms {
		if !t.terms[i].matches(p.pod, c.cache.namespaces) {
			return false
		}
	}
	return true
}

func (c *podAffinityIndex) count(t *podCounts, p *placed, n int32) {
	if !c.counts(t, p) {
		return
	}
	t.on[p.on.slot] += n
	t.all += int(n)
}

// add counts a pod and its affinity terms.
func (c *podAffinityIndex) add(p *placed) {
	c.recount(p, 1)
	p.terms = p.terms[:0]
	aff, anti := required(p.pod)
	for i := range anti {
		c.addTerm(p, &anti[i], 0)
	}
	for i := range aff {
		c.addTerm(p, &aff[i], 1) // as Kubernetes' hardPodAffinityWeight
	}
	like, dislike := preferred(p.pod)
	for i := range like {
		c.addTerm(p, &like[i].PodAffinityTerm, int64(like[i].Weight))
	}
	for i := range dislike {
		c.addTerm(p, &dislike[i].PodAffinityTerm, -int64(dislike[i].Weight))
	}
}

// remove undoes add.
func (c *podAffinityIndex) remove(p *placed) {
	c.recount(p, -1)
	for _, term := range p.terms {
		if id := c.domain(term, p); id >= 0 {
			term.byDomain[id]--
		}
		term.refs--
		if term.refs == 0 && !c.keepTerms {
			c.unlist(term)
		}
	}
	p.terms = p.terms[:0]
}

func (c *podAffinityIndex) recount(p *placed, n int32) {
	for _, t := range c.counting[p.pod.Namespace] {
		c.count(t, p, n)
	}
	for _, t := range c.counting[""] {
		c.count(t, p, n)
	}
	s, ok := siblings(p.pod)
	if !ok {
		return
	}
	if t := c.siblings[s.owner]; t != nil {
		c.count(t, p, n)
	}
	switch owned := c.owned[s.owner]; {
	case n > 0 && owned == nil:
		c.owned[s.owner] = sets.New(p)
	case n > 0:
		owned.Insert(p)
	default:
		owned.Delete(p)
		if owned.Len() == 0 {
			delete(c.owned, s.owner)
		}
	}
}

// addTerm records that the pod has the term.
func (c *podAffinityIndex) addTerm(p *placed, t *corev1.PodAffinityTerm, weight int64) {
	matcher := termOf(p.pod, t)
	id := identify(t.TopologyKey, weight, matcher.id)
	term := c.terms[id]
	if term == nil {
		term = &affinityTerm{podMatcher: matcher, id: id, key: t.TopologyKey, weight: weight}
		c.terms[id] = term
		for _, ns := range term.scope() {
			c.termsIn[ns] = append(c.termsIn[ns], term)
		}
	}
	term.refs++
	p.terms = append(p.terms, term)
	if at := c.domain(term, p); at >= 0 {
		if more := int(at) + 1 - len(term.byDomain); more > 0 {
			term.byDomain = append(term.byDomain, make([]int32, more)...)
		}
		term.byDomain[at]++
	}
}

func (term *affinityTerm) scope() []string {
	if term.wide != nil {
		return []string{""}
	}
	return term.namespaces
}

func (c *podAffinityIndex) unlist(term *affinityTerm) {
	delete(c.terms, term.id)
	for _, ns := range term.scope() {
		c.termsIn[ns] = slices.DeleteFunc(c.termsIn[ns], func(o *affinityTerm) bool { return o == term })
		if len(c.termsIn[ns]) == 0 {
			delete(c.termsIn, ns)
		}
	}
}

func (c *podAffinityIndex) domain(term *affinityTerm, p *placed) int32 {
	return c.cache.topologies.topology(term.key).of[p.on.slot]
}

// termsMatching returns the terms of placed pods that match the pod: either required anti-affinity, or the weighted
// terms.
func (c *podAffinityIndex) termsMatching(pod *corev1.Pod, required bool) []*affinityTerm {
	var found []*affinityTerm
	for _, list := range [][]*affinityTerm{c.termsIn[pod.Namespace], c.termsIn[""]} {
		for _, term := range list {
			if (term.weight == 0) == required && term.matches(pod, c.cache.namespaces) {
				found = append(found, term)
			}
		}
	}
	return found
}
