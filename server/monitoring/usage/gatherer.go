package usage

import (
	"context"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/server/collector"
)

// followInterval is the same as the sync period of Kubernetes' autoscaler.
const followInterval = 15 * time.Second

// Gatherer provides the resource usage of nodes and pods.
type Gatherer struct {
	collector *collector.Collector

	mu       sync.Mutex                    // guards what follows
	followed map[string]*nodestats.Summary // by node, from the last round of Follow
	wake     chan struct{}                 // closed when Follow finishes a round
}

// New returns a Gatherer that knows nothing yet.
func New(c *collector.Collector) *Gatherer { return &Gatherer{collector: c, wake: make(chan struct{})} }

// Follow measures all nodes periodically until ctx is canceled. It skips a round if no object of the resource exists.
func (g *Gatherer) Follow(ctx context.Context, view func() fsm.View, resource string) {
	defer g.store(nil)
	tick := time.NewTicker(followInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if v := view(); hasAny(v, resource) {
			g.store(g.collector.Summaries(ctx, allNodes(v), collector.CPUAndMemory))
			g.announce()
		} else {
			g.store(nil)
		}
	}
}

func hasAny(v fsm.View, resource string) bool {
	for range v.List(resource, "") {
		return true
	}
	return false
}

func (g *Gatherer) store(summaries map[string]*nodestats.Summary) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.followed = summaries
}

// lastSummary returns a node's summary from the last round of Follow, or nil.
func (g *Gatherer) lastSummary(node string) *nodestats.Summary {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.followed[node]
}

func (g *Gatherer) announce() {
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
