package usage

import (
	"context"
	"encoding/json"
	"errors"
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
	"github.com/holt-project/holt/internal/contract/nodestats"
)

const (
	fresh     = 10 * time.Second // how long an answer is good for; agents measure as often
	period    = 15 * time.Second // of the background, as of Kubernetes' autoscaler
	patience  = 3 * time.Second  // with one agent
	atOnce    = 16               // how many agents are asked at the same time
	maxAnswer = 8 << 20          // bytes

	summaryPath      = "/stats/summary"
	onlyCPUAndMemory = "?only_cpu_and_memory=true"
)

var errNoPath = errors.New("the agent answered 404 Not Found")

// Agents tells how to reach the agent of a node: its base URL and the transport that authenticates both sides.
type Agents interface {
	Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error)
}

// Gatherer knows what nodes said last.
type Gatherer struct {
	agents Agents
	log    *slog.Logger
	slots  chan struct{} // one for each agent that is asked

	mu    sync.Mutex
	nodes map[string]*answer // guarded by mu
	wake  chan struct{}      // guarded by mu; closed when the background has gathered
}

// answer is what one node said.
type answer struct {
	asking chan struct{} // holds one element while somebody asks
	// Guarded by the Gatherer's mu.
	summary *nodestats.Summary // nil before the first
	uid     types.UID          // of the node
	asked   time.Time
}

// New makes a Gatherer that knows nothing yet.
func New(agents Agents, log *slog.Logger) *Gatherer {
	return &Gatherer{agents: agents, log: log, slots: make(chan struct{}, atOnce), nodes: map[string]*answer{}, wake: make(chan struct{})}
}

// Refresh asks those of the nodes that were not asked lately, and returns when they have answered or ctx has ended.
func (g *Gatherer) Refresh(ctx context.Context, nodes []*corev1.Node) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, node := range nodes {
		if g.known(node) {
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

// known reports whether the node was asked lately.
func (g *Gatherer) known(node *corev1.Node) bool {
	a := g.entry(node.Name)
	g.mu.Lock()
	defer g.mu.Unlock()
	return a.uid == node.UID && time.Since(a.asked) < fresh
}

func (g *Gatherer) ask(ctx context.Context, node *corev1.Node) {
	a := g.entry(node.Name)
	a.asking <- struct{}{}
	defer func() { <-a.asking }()
	if g.known(node) {
		return // meanwhile somebody else has asked
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	summary, err := g.fetch(ctx, node, onlyCPUAndMemory)
	if err != nil {
		g.log.Debug("a node does not say what it takes", "node", node.Name, "error", err)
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
	base, transport, err := agents.Agent(node)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, base.String()+target, nil)
	if err != nil {
		return nil, err
	}
	res, err := transport.RoundTrip(r) // no client: redirects are not followed
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusNotFound {
		return nil, errNoPath
	}
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the agent answered %s", res.Status)
	}
	body := new(T)
	return body, json.NewDecoder(io.LimitReader(res.Body, maxAnswer)).Decode(body)
}

// said is what a node said last, or nil.
func (g *Gatherer) said(node string) *nodestats.Summary {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a := g.nodes[node]; a != nil {
		return a.summary
	}
	return nil
}

// forget drops the nodes that are no more.
func (g *Gatherer) forget(v fsm.View) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name := range g.nodes {
		if _, there := v.Get(fsm.Key{Resource: nodes, Name: name}); !there {
			delete(g.nodes, name)
		}
	}
}

// Follow gathers from all nodes again and again until ctx ends, as long as there are objects of the resource.
func (g *Gatherer) Follow(ctx context.Context, view func() fsm.View, resource string) {
	tick := time.NewTicker(period)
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
