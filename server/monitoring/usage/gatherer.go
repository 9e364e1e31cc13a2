package usage

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	cacheTTL       = 10 * time.Second // how long a response is cached; agents measure at the same interval
	followInterval = 15 * time.Second // of Follow; the same as the sync period of Kubernetes' autoscaler
	agentTimeout   = 3 * time.Second  // for a request to one agent
	maxConcurrent  = 16               // how many agents are asked at the same time
	maxAnswer      = 8 << 20          // bytes

	summaryPath      = "/stats/summary"
	onlyCPUAndMemory = "?only_cpu_and_memory=true"
)

// Agents provides the way to reach the agent of a node: its base URL and the transport that authenticates both sides.
type Agents interface {
	Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error)
}

// Gatherer fetches and caches the resource usage of nodes.
type Gatherer struct {
	agents Agents
	log    *slog.Logger
	slots  chan struct{} // one for each agent that is asked

	mu    sync.Mutex
	nodes map[string]*answer // guarded by mu
	wake  chan struct{}      // guarded by mu; closed when Follow finishes a round
}

// answer is the cached response of one node.
type answer struct {
	asking chan struct{} // holds one element while a request is in progress
	// Guarded by the Gatherer's mu.
	summary *nodestats.Summary // nil before the first
	uid     types.UID          // of the node
	asked   time.Time
}

// New returns a Gatherer with an empty cache.
func New(agents Agents, log *slog.Logger) *Gatherer {
	return &Gatherer{agents: agents, log: log, slots: make(chan struct{}, maxConcurrent), nodes: map[string]*answer{}, wake: make(chan struct{})}
}

// Refresh fetches the usage of the nodes whose cache entry is stale. It returns when they have responded or ctx is canceled.
func (g *Gatherer) Refresh(ctx context.Context, nodes []*corev1.Node) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, node := range nodes {
		if g.isFresh(node) {
			continue
		}
		select {
		case g.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		wg.Go(func() {
			defer func() { <-g.slots }()
			g.ask(ctx, node)
		})
	}
}

func (g *Gatherer) entry(node string) *answer {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.nodes[node] == nil {
		g.nodes[node] = &answer{asking: make(chan struct{}, 1)}
	}
	return g.nodes[node]
}

// isFresh reports whether the node was asked within cacheTTL.
func (g *Gatherer) isFresh(node *corev1.Node) bool {
	a := g.entry(node.Name)
	g.mu.Lock()
	defer g.mu.Unlock()
	return a.uid == node.UID && time.Since(a.asked) < cacheTTL
}

// ask fetches and caches a node's usage. A failure is cached too, so that each request does not wait for the same node
// again. The summary is then nil.
func (g *Gatherer) ask(ctx context.Context, node *corev1.Node) {
	a := g.entry(node.Name)
	a.asking <- struct{}{}
	defer func() { <-a.asking }()
	if g.isFresh(node) {
		return // another goroutine has fetched it in the meantime
	}
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	summary, err := g.fetch(ctx, node, onlyCPUAndMemory)
	if err != nil {
		g.log.Debug("cannot get the resource usage of a node", "node", node.Name, "error", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	a.summary = summary
	a.uid = node.UID
	a.asked = time.Now()
}

func (g *Gatherer) fetch(ctx context.Context, node *corev1.Node, query string) (*nodestats.Summary, error) {
	return get[nodestats.Summary](ctx, g.agents, node, summaryPath+query)
}

func get[T any](ctx context.Context, agents Agents, node *corev1.Node, target string) (*T, error) {
	return send[T](ctx, agents, node, http.MethodGet, target, nil)
}

func send[T any](ctx context.Context, agents Agents, node *corev1.Node, method, target string, content io.Reader) (*T, error) {
	base, transport, err := agents.Agent(node)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, method, base.String()+target, content)
	if err != nil {
		return nil, err
	}
	res, err := transport.RoundTrip(r) // no client: redirects are not followed
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the agent responded with %s", res.Status)
	}
	body := new(T)
	if err := json.NewDecoder(io.LimitReader(res.Body, maxAnswer)).Decode(body); err != nil {
		return nil, err
	}
	return body, nil
}

// lastSummary returns a node's cached summary, or nil.
func (g *Gatherer) lastSummary(node string) *nodestats.Summary {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a := g.nodes[node]; a != nil {
		return a.summary
	}
	return nil
}

// forget drops the entries of deleted nodes.
func (g *Gatherer) forget(v fsm.View) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name := range g.nodes {
		if _, there := v.Get(fsm.Key{Resource: nodes, Name: name}); !there {
			delete(g.nodes, name)
		}
	}
}

// Follow refreshes all nodes periodically until ctx is canceled. It skips a round if no object of the resource exists.
func (g *Gatherer) Follow(ctx context.Context, view func() fsm.View, resource string) {
	tick := time.NewTicker(followInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		v := view()
		g.forget(v)
		for range v.List(resource, "") {
			g.Refresh(ctx, allNodes(v))
			g.gathered()
			break
		}
	}
}

func (g *Gatherer) gathered() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.wake)
	g.wake = make(chan struct{})
}

// Changed returns a channel that is closed when Follow has gathered again.
func (g *Gatherer) Changed() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.wake
}
