package scheduler

import (
	"cmp"
	"hash/fnv"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

const (
	reasonNoVictims = "No preemption victims found for incoming pod"
	reasonNoHelp    = "Preemption is not helpful for scheduling"
	reasonProtected = "Pods that would have to be evicted are protected by a PodDisruptionBudget"
)

// The search stops when a tenth of the nodes, and at least minCandidates, are candidates, as in Kubernetes.
const (
	minCandidates   = 100
	candidatesShare = 10
)

// search looks for the node where preempting lower-priority pods makes room for a pod at the lowest cost.
type search struct {
	cache     *clusterCache
	pod       *corev1.Pod
	nominated []*placed
	budgets   *disruptionBudgets
	victims   map[podKey]bool
	checks    []check // prepared once, and updated for every pod that is removed or restored
}

// candidate is a node and the pods that would have to go from it, the most important first.
type candidate struct {
	on      *node
	victims []*placed
	charges int // victims that are taken off budgets
}

// run returns the cheapest candidate among the slots. Without a candidate, it returns the reasons.
func (s *search) run(open []int) (*candidate, map[string]int) {
	for _, p := range s.nominated {
		s.cache.restore(p)
		defer s.cache.remove(p)
	}
	s.checks = s.cache.checks(s.pod, anyFilter)
	s.cache.affinity.keepTerms = true
	defer func() { s.cache.affinity.keepTerms = false }()
	var found *candidate
	reasons := map[string]int{}
	enough := max(len(open)/candidatesShare, minCandidates)
	for _, slot := range s.rotated(open, enough) {
		o, reason := s.findVictims(s.cache.slots[slot])
		if o == nil {
			reasons[reason]++
			continue
		}
		if found == nil || cheaper(o, found) {
			found = o
		}
		enough--
		if enough == 0 {
			break
		}
	}
	return found, reasons
}

// rotated rotates the slots by a hash of the pod, so a partial search does not always hit the same nodes. A nominated pod
// starts at its node, because budgets may have been charged for victims there.
func (s *search) rotated(open []int, enough int) []int {
	if len(open) <= enough {
		return open
	}
	h := fnv.New32a()
	h.Write([]byte(s.pod.UID))
	first := int(h.Sum32() % uint32(len(open)))
	if n := s.cache.nodes[s.pod.Status.NominatedNodeName]; n != nil {
		if at := slices.Index(open, n.slot); at >= 0 {
			first = at
		}
	}
	return slices.Concat(open[first:], open[:first])
}

// findVictims finds the victims on a node. It removes all pods that may be preempted, and then restores as many as possible, the
// most important first.
func (s *search) findVictims(n *node) (*candidate, string) {
	leaving, lower := s.lowerPriority(n)
	if len(leaving)+len(lower) == 0 {
		return nil, reasonNoVictims
	}
	removable := s.allowed(lower)
	if len(leaving)+len(removable) == 0 {
		return nil, reasonProtected
	}
	for _, p := range slices.Concat(leaving, removable) {
		s.remove(p)
	}
	o := &candidate{on: n}
	defer func() {
		for _, p := range slices.Concat(leaving, o.victims) {
			s.restore(p)
		}
	}()
	if c := refusal(s.checks, n.slot); c != nil {
		o.victims = removable // so that the deferred call restores them all
		if len(removable) < len(lower) {
			return nil, reasonProtected
		}
		return nil, c.why(n.slot)[0]
	}
	for _, p := range removable {
		s.restore(p)
		if refusal(s.checks, n.slot) != nil {
			s.remove(p)
			o.victims = append(o.victims, p)
			if len(s.budgets.of(p.pod)) > 0 {
				o.charges++
			}
		}
	}
	return o, ""
}

// lowerPriority returns the node's pods of lower priority, the most important first. leaving has the pods that are already being
// deleted or evicted.
func (s *search) lowerPriority(n *node) (leaving, staying []*placed) {
	for _, p := range n.pods {
		switch {
		case priority(p.pod) >= priority(s.pod) || p.pod.Spec.NodeName != n.obj.Name:
		case p.pod.DeletionTimestamp != nil || s.victims[keyOf(p.pod)]:
			leaving = append(leaving, p)
		default:
			staying = append(staying, p)
		}
	}
	slices.SortFunc(leaving, moreImportant)
	slices.SortFunc(staying, moreImportant)
	return leaving, staying
}

// allowed returns the pods whose budgets allow them to be evicted together. The least important pods use the budgets first.
func (s *search) allowed(pods []*placed) []*placed {
	s.budgets.begin()
	var may []*placed
	for _, p := range slices.Backward(pods) {
		if s.budgets.take(p.pod) {
			may = append(may, p)
		}
	}
	slices.Reverse(may)
	return may
}

func (s *search) remove(p *placed) {
	s.cache.remove(p)
	s.moved(p, -1)
}

func (s *search) restore(p *placed) {
	s.cache.restore(p)
	s.moved(p, 1)
}

func (s *search) moved(p *placed, n int32) {
	for i := range s.checks {
		if s.checks[i].moved != nil {
			s.checks[i].moved(p, n)
		}
	}
}

func moreImportant(a, b *placed) int {
	return cmp.Or(cmp.Compare(priority(b.pod), priority(a.pod)), started(a.pod).Compare(started(b.pod)), compareKeys(keyOf(a.pod), keyOf(b.pod)))
}

func started(pod *corev1.Pod) time.Time {
	if pod.Status.StartTime != nil {
		return pod.Status.StartTime.Time
	}
	return pod.CreationTimestamp.Time
}

// cheaper reports whether a costs less than b. Fewer victims under a budget decide first. Then follow Kubernetes' criteria: a
// lower highest priority, a lower sum of priorities, fewer victims, and a later start of the most important victims. It
// returns false for equal costs.
func cheaper(a, b *candidate) bool {
	return cmp.Or(cmp.Compare(a.charges, b.charges), cmp.Compare(a.highest(), b.highest()), cmp.Compare(a.sum(), b.sum()),
		cmp.Compare(len(a.victims), len(b.victims)), b.oldest().Compare(a.oldest())) < 0
}

func (o *candidate) highest() int64 {
	if len(o.victims) == 0 {
		return math.MinInt64
	}
	return int64(priority(o.victims[0].pod))
}

// sum adds up the victims' priorities. Each is shifted to be at least 0, so a further victim never lowers the sum.
func (o *candidate) sum() (total int64) {
	for _, p := range o.victims {
		total += int64(priority(p.pod)) + math.MaxInt32 + 1
	}
	return total
}

// oldest is when the first of the most important victims was started.
func (o *candidate) oldest() time.Time {
	var first time.Time
	for _, p := range o.victims {
		if at := started(p.pod); priority(p.pod) == priority(o.victims[0].pod) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}
