package collector

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sleep"
)

// CountVisitors waits for the window, and returns the requests that each host and path of a namespace's sites got meanwhile. It
// leaves out the nodes that do not answer before ctx is canceled.
func (c *Collector) CountVisitors(ctx context.Context, namespace string, window time.Duration) map[nodestats.Target]nodestats.Traffic {
	s := c.register(&Subscription{namespace: namespace})
	defer s.Close()
	var mu sync.Mutex
	var answered []*corev1.Node
	c.askEach(c.readyNodes(), func(node *corev1.Node) error {
		// The first sample reaches back to before the window.
		if _, err := s.read(ctx, node, sampling{isUrgent: true}); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		answered = append(answered, node)
		return nil
	})
	if !sleep.For(ctx, window) {
		return nil
	}
	routes := map[nodestats.Target]nodestats.Traffic{}
	c.askEach(answered, func(node *corev1.Node) error {
		sample, err := s.read(ctx, node, sampling{isUrgent: true})
		mu.Lock()
		defer mu.Unlock()
		for _, t := range sample.Traffic {
			if isRoute(t) {
				routes[t.Target] = t.Plus(routes[t.Target])
			}
		}
		return err
	})
	return routes
}
