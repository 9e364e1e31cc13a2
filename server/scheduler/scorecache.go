package scheduler

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

const (
	// maxScoreCaches bounds the number of cached signatures. A cache has eight bytes per node.
	maxScoreCaches = 64
	// maxTouched bounds the list of changed slots that caches catch up from.
	maxTouched = 8192
)

// refusedScore is the score of a node that refuses.
const refusedScore = -1

// scoreCache holds the result of the local filters and scores on every node, for pods of one signature. The next replica
// needs to examine only the nodes that changed since.
type scoreCache struct {
	scores  []float64 // by slot
	checks  []check
	scorers []weighted
	seen    int // how many entries of scoreCaches.touched are in scores
}

type weighted struct {
	scoreFunc
	weight float64
}

// scoreCaches holds the caches of recent signatures.
type scoreCaches struct {
	by      map[string]*scoreCache
	touched []int // slots whose pods have changed
}

// touch marks a node as changed for all caches.
func (m *scoreCaches) touch(slot int) {
	m.touched = append(m.touched, slot)
	if len(m.touched) > maxTouched {
		m.forget()
	}
}

// forget drops all caches, because a change of one node can change which filters apply.
func (m *scoreCaches) forget() {
	clear(m.by)
	m.touched = m.touched[:0]
}

// localScores returns the up-to-date cache for the pod's signature.
func (cache *clusterCache) localScores(pod *corev1.Pod, p *Profile) *scoreCache {
	id := signature(pod, p)
	m := cache.scores.by[id]
	if m == nil {
		if len(cache.scores.by) >= maxScoreCaches {
			cache.scores.forget()
		}
		m = cache.newScoreCache(pod, p.scores)
		cache.scores.by[id] = m
	}
	for _, slot := range cache.scores.touched[m.seen:] {
		m.refresh(slot)
	}
	m.seen = len(cache.scores.touched)
	return m
}

func (cache *clusterCache) newScoreCache(pod *corev1.Pod, scores []score) *scoreCache {
	m := &scoreCache{scores: make([]float64, len(cache.slots)), checks: cache.checks(pod, func(r *filter) bool { return r.local }), seen: len(cache.scores.touched)}
	for _, r := range scores {
		if r.local {
			if fn := r.prepare(cache, pod); fn != nil {
				m.scorers = append(m.scorers, weighted{fn, r.weight})
			}
		}
	}
	for i := range m.scores {
		m.scores[i] = refusedScore
	}
	for _, slot := range cache.order {
		m.refresh(slot)
	}
	return m
}

func (m *scoreCache) refresh(slot int) {
	m.scores[slot] = refusedScore
	if refusal(m.checks, slot) != nil {
		return
	}
	var total float64
	for _, r := range m.scorers {
		var value [1]float64
		at := [1]int{slot}
		r.scoreFunc(at[:], value[:])
		total += r.weight * value[0]
	}
	m.scores[slot] = total
}

// signature encodes every field of the pod that local filters and scores read.
func signature(pod *corev1.Pod, p *Profile) string {
	need := requests(pod)
	var affinity *corev1.NodeSelector
	if a := pod.Spec.Affinity; a != nil && a.NodeAffinity != nil {
		affinity = a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	}
	var rare []any
	for _, name := range slices.Sorted(maps.Keys(need.more)) {
		rare = append(rare, name, need.more[name])
	}
	var ports []any
	for _, h := range hostPorts(pod) {
		ports = append(ports, h.ip, h.protocol, h.port)
	}
	return identify(p.Name, need.basic, rare, ports, pod.Spec.Tolerations, pod.Spec.NodeSelector, affinity)
}
