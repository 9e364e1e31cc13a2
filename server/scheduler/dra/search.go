package dra

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

const (
	// namespaceBudget is how long one plan waits for the searches of one namespace, before it starts no more of them.
	namespaceBudget = 100 * time.Millisecond
	// maxBackground bounds the searches that run beside the loop. A namespace has one at most.
	maxBackground = 4
	// maxCachedSearches and searchCacheTTL bound the search results in memory.
	maxCachedSearches = 64
	searchCacheTTL    = time.Minute
)

// Limits bound a search for devices.
type Limits struct {
	// ForegroundWait is how long Search waits. Then the search goes on in the background.
	ForegroundWait time.Duration
	// Timeout ends the search. A claim whose allocation on one node takes that long fails.
	Timeout time.Duration
}

// search holds the results of one query. The pods of a workload have equal queries, so the next pod searches only the nodes
// whose devices have changed.
type search struct {
	verdicts map[string]verdict // by node
	running  *job
	used     time.Time
}

// job is one run of the allocator over some nodes.
type job struct {
	namespace string
	result    chan map[string]verdict
	outdated  sets.Set[string] // the nodes that have changed since its start
}

// searches holds the recent searches.
type searches struct {
	Limits
	by         map[string]*search       // by query
	background sets.Set[string]         // the namespaces that have a running job
	spent      map[string]time.Duration // in this plan, by namespace
	postponed  bool                     // the next plan must continue a search
	selectors  selectors
}

func newSearches(limits Limits) searches {
	return searches{Limits: limits, by: map[string]*search{}, background: sets.New[string](), spent: map[string]time.Duration{},
		selectors: newSelectors()}
}

// begin collects the jobs that have ended, and reports whether pods may now continue their searches.
func (all *searches) begin(now time.Time) (resume bool) {
	resume = all.postponed
	all.postponed = false
	clear(all.spent)
	for id, s := range all.by {
		switch {
		case s.running != nil && len(s.running.result) > 0:
			all.background.Delete(s.running.namespace)
			s.finish(<-s.running.result)
			s.used = now
			resume = true
		case s.running == nil && now.Sub(s.used) > searchCacheTTL:
			delete(all.by, id)
		}
	}
	return resume
}

// forget drops the results for a node, or all results for anyNode.
func (all *searches) forget(node string) {
	for _, s := range all.by {
		delete(s.verdicts, node)
		if node == anyNode {
			clear(s.verdicts)
		}
		if s.running != nil {
			s.running.outdated.Insert(node)
		}
	}
}

// of returns the search for the query, which may be new.
func (all *searches) of(q *query, now time.Time) (*search, error) {
	id, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	s := all.by[string(id)]
	if s == nil {
		if len(all.by) >= maxCachedSearches {
			maps.DeleteFunc(all.by, func(_ string, s *search) bool { return s.running == nil })
		}
		s = &search{verdicts: map[string]verdict{}}
		all.by[string(id)] = s
	}
	s.used = now
	return s, nil
}

func (s *search) finish(verdicts map[string]verdict) {
	for node, v := range verdicts {
		if !s.running.outdated.HasAny(node, anyNode) {
			s.verdicts[node] = v
		}
	}
	s.running = nil
}

// Searching reports whether a Search was not ready, so that another plan must follow soon.
func (inv *Inventory) Searching() bool {
	return inv.searches.postponed || len(inv.searches.background) > 0
}

// Search runs the allocator on the nodes, and reports whether its results are ready. If they are not, repeat the pod's attempt
// when Begin says so. slow belongs to the pod, and remembers that its search needs the background.
func (r *Request) Search(nodes iter.Seq[*corev1.Node], slow *bool) (ready bool) {
	if r.stop != "" || r.query.empty() {
		return true
	}
	all := &r.inv.searches
	// A failure blocks the pod with that reason, which is a result that needs no waiting.
	s, err := all.of(&r.query, r.inv.now)
	if err != nil {
		r.block(err.Error())
		return true
	}
	r.verdicts = s.verdicts
	missing := r.missing(nodes)
	switch {
	case len(missing) == 0:
		return true
	case s.running != nil, *slow && !all.hasRoom(r.pod.Namespace):
		return false
	case all.spent[r.pod.Namespace] < namespaceBudget:
		// run gives up waiting after ForegroundWait. An error from the allocator becomes a node's verdict.
		finished := all.run(s, r.pod.Namespace, r.inv.snapshot(r.query, missing))
		if !finished {
			*slow = true
			return false
		}
	}
	ready = len(r.missing(nodes)) == 0
	all.postponed = all.postponed || !ready
	return ready
}

// missing returns the nodes that have no result. An error of the allocator stops the pod, which then needs no more results.
func (r *Request) missing(nodes iter.Seq[*corev1.Node]) (missing []*corev1.Node) {
	for node := range nodes {
		switch v, known := r.verdicts[node.Name]; {
		case !known:
			missing = append(missing, node)
		case v.fatal:
			r.block(v.refusal)
			return nil
		}
	}
	return missing
}

// Taken returns the nodes that refuse the pod only because other claims have their devices. It blocks up to the Timeout.
func (r *Request) Taken(nodes iter.Seq[*corev1.Node]) sets.Set[string] {
	taken := sets.New[string]()
	refusing := slices.DeleteFunc(slices.Collect(nodes), func(n *corev1.Node) bool { return r.verdicts[n.Name].refusal != NoDevices })
	if len(refusing) == 0 {
		return taken
	}
	input := r.inv.snapshot(r.query, refusing)
	input.allocations = nil
	for node, v := range input.allocate(context.Background(), r.inv.searches.selectors, r.inv.searches.Timeout) {
		if v.refusal == "" {
			taken.Insert(node)
		}
	}
	return taken
}

func (all *searches) hasRoom(namespace string) bool {
	return len(all.background) < maxBackground && !all.background.Has(namespace)
}

// run starts a job, and reports whether it has ended within ForegroundWait. A longer job goes on if the background has room.
func (all *searches) run(s *search, namespace string, input *snapshot) (ended bool) {
	began := time.Now()
	defer func() { all.spent[namespace] += time.Since(began) }()
	ctx, cancel := context.WithCancel(context.Background())
	j := &job{namespace: namespace, result: make(chan map[string]verdict, 1), outdated: sets.New[string]()}
	s.running = j
	go func() {
		defer cancel()
		j.result <- input.allocate(ctx, all.selectors, all.Timeout)
	}()
	select {
	case verdicts := <-j.result:
		s.finish(verdicts)
		return true
	case <-time.After(all.ForegroundWait):
	}
	if all.hasRoom(namespace) {
		all.background.Insert(namespace)
	} else {
		cancel()
		s.running = nil
	}
	return false
}
