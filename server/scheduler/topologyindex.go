package scheduler

import (
	"encoding/json"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules/nodeselector"
)

// maxSelections bounds how many node selectors are cached with their results.
const maxSelections = 256

// topologyIndex indexes nodes by their labels: by topology domain, and by node selector.
type topologyIndex struct {
	nodes      map[int]*node // by slot
	topologies map[string]*topology
	selections map[string]*selection
}

func newTopologyIndex() topologyIndex {
	return topologyIndex{nodes: map[int]*node{}, topologies: map[string]*topology{}, selections: map[string]*selection{}}
}

// topology holds the domains of one label, which are its values. Domains are numbered from 0. The number of a domain without
// nodes is reused, so the numbers stay small while nodes come and go.
type topology struct {
	key     string
	of      []int32 // the domain of each slot; -1 if the node lacks the label
	ids     map[string]int32
	domains []domain // by number
	spare   []int32  // numbers that are free
}

type domain struct {
	value string
	nodes int
}

// selection is the set of nodes that a selector matches.
type selection struct {
	matches func(*corev1.Node) bool
	has     []bool // by slot
}

// set indexes the labels of a node, which may be new.
func (p *topologyIndex) set(n *node) {
	p.nodes[n.slot] = n
	for _, t := range p.topologies {
		t.set(n)
	}
	for _, s := range p.selections {
		s.set(n)
	}
}

func (p *topologyIndex) clear(slot int) {
	delete(p.nodes, slot)
	for _, t := range p.topologies {
		t.leave(slot)
	}
}

// topology returns the domains that the label makes.
func (p *topologyIndex) topology(key string) *topology {
	t := p.topologies[key]
	if t == nil {
		t = &topology{key: key, ids: map[string]int32{}}
		for _, n := range p.nodes {
			t.set(n)
		}
		p.topologies[key] = t
	}
	return t
}

func (t *topology) set(n *node) {
	for len(t.of) <= n.slot {
		t.of = append(t.of, -1)
	}
	value, ok := n.obj.Labels[t.key]
	if at := t.of[n.slot]; ok && at >= 0 && t.domains[at].value == value {
		return
	}
	t.leave(n.slot)
	if ok {
		id := t.number(value)
		t.domains[id].nodes++
		t.of[n.slot] = id
	}
}

// leave takes a node out of its domain. Its pods must already have been removed from the affinity index.
func (t *topology) leave(slot int) {
	at := t.of[slot]
	if at < 0 {
		return
	}
	t.of[slot] = -1
	t.domains[at].nodes--
	if t.domains[at].nodes == 0 {
		delete(t.ids, t.domains[at].value)
		t.spare = append(t.spare, at)
	}
}

func (t *topology) number(value string) int32 {
	id, known := t.ids[value]
	if known {
		return id
	}
	if last := len(t.spare) - 1; last >= 0 {
		id = t.spare[last]
		t.spare = t.spare[:last]
		t.domains[id] = domain{value: value}
	} else {
		id = int32(len(t.domains))
		t.domains = append(t.domains, domain{value: value})
	}
	t.ids[value] = id
	return id
}

func (s *selection) set(n *node) {
	if more := n.slot + 1 - len(s.has); more > 0 {
		s.has = append(s.has, make([]bool, more)...)
	}
	s.has[n.slot] = s.matches(n.obj)
}

// selection returns the matching nodes, and caches them under id.
func (p *topologyIndex) selection(id string, matches func(*corev1.Node) bool) *selection {
	s := p.selections[id]
	if s == nil {
		if len(p.selections) >= maxSelections {
			clear(p.selections)
		}
		s = &selection{matches: matches}
		for _, n := range p.nodes {
			s.set(n)
		}
		p.selections[id] = s
	}
	return s
}

// required returns the nodes that the pod's node selector and required node affinity admit; nil is all of them.
func (p *topologyIndex) required(pod *corev1.Pod) *selection {
	var affinity *corev1.NodeSelector
	if a := pod.Spec.Affinity; a != nil && a.NodeAffinity != nil {
		affinity = a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	}
	if len(pod.Spec.NodeSelector) == 0 && affinity == nil {
		return nil
	}
	spec := &pod.Spec
	return p.selection(identify(spec.NodeSelector, affinity), func(n *corev1.Node) bool { return nodeselector.MatchesPod(n, spec) })
}

// term returns the nodes that a term selects.
func (p *topologyIndex) term(t *corev1.NodeSelectorTerm) *selection {
	return p.selection(identify(t), func(n *corev1.Node) bool { return nodeselector.MatchesTerm(n, t) })
}

// identify returns a string that is equal exactly for equal values. The values must be encodable as JSON, as parts of API
// objects are.
func identify(values ...any) string {
	id, err := json.Marshal(values)
	if err != nil {
		return err.Error()
	}
	return string(id)
}
