package collector

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// MeasuringInterval is how often agents measure CPU and memory. Asking more often brings nothing new.
const MeasuringInterval = 10 * time.Second

// Detail says what a summary contains.
type Detail question

var (
	// CPUAndMemory leaves out the disks, for which an agent has to walk the directories of local volumes.
	CPUAndMemory = Detail{target: "/stats/summary?only_cpu_and_memory=true", maxAge: MeasuringInterval, isUrgent: true}
	// WithDisks is always fresh, because a person who has just made room looks at once.
	WithDisks = Detail{target: "/stats/summary", isUrgent: true}
)

// Summary returns what a node and its pods use. The caller must not modify it.
func (c *Collector) Summary(ctx context.Context, node *corev1.Node, detail Detail) (*nodestats.Summary, error) {
	return share(ctx, c, node, question(detail), func(ctx context.Context) (*nodestats.Summary, error) {
		summary, err := send[nodestats.Summary](ctx, c.agents, node, call{target: detail.target, isOccasional: true})
		return &summary, err
	})
}

// Summaries returns the summaries of the nodes that answer, by name.
func (c *Collector) Summaries(ctx context.Context, asked []*corev1.Node, detail Detail) map[string]*nodestats.Summary {
	var mu sync.Mutex
	all := map[string]*nodestats.Summary{}
	c.askEach(asked, func(node *corev1.Node) error {
		summary, err := c.Summary(ctx, node, detail)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		all[node.Name] = summary
		return nil
	})
	return all
}

// Volumes returns the file systems of the mounted claims, for each of the nodes that answers promptly.
func (c *Collector) Volumes(ctx context.Context, asked []*corev1.Node) map[string]map[nodestats.ClaimRef]nodestats.FS {
	ctx, cancel := context.WithTimeout(ctx, promptTimeout)
	defer cancel()
	all := map[string]map[nodestats.ClaimRef]nodestats.FS{}
	for node, summary := range c.Summaries(ctx, asked, WithDisks) {
		all[node] = summary.Claims()
	}
	return all
}
