package collector

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// maxCheckingNodes bounds the nodes that are tried for one check, because a node may be too old or may not answer.
const maxCheckingNodes = 5

// Activity asks a node how much the Services and pods are in use there. Sleep needs the present, so the answer is never shared.
func (c *Collector) Activity(ctx context.Context, node *corev1.Node, targets []appsleep.Target) ([]appsleep.Activity, error) {
	return send[[]appsleep.Activity](ctx, c.agents, node, call{target: appsleep.ActivityPath, content: targets})
}

// Check implements TrafficSource.
func (c *Collector) Check(ctx context.Context, check nodestats.Check) ([]nodestats.CheckResult, error) {
	err := errors.New("no node is ready")
	candidates := c.checkingNodes()
	for _, node := range candidates[:min(len(candidates), maxCheckingNodes)] {
		var results []nodestats.CheckResult
		results, err = c.checkFrom(ctx, node, check)
		if err == nil {
			c.checker.Store(&node.Name)
			return results, nil
		}
	}
	return nil, fmt.Errorf("send requests to the sites: %w", err)
}

// checkingNodes returns the ready nodes in random order, but begins with the one that made the last check.
func (c *Collector) checkingNodes() []*corev1.Node {
	ready := c.readyNodes()
	rand.Shuffle(len(ready), func(i, j int) { ready[i], ready[j] = ready[j], ready[i] })
	last := c.checker.Load()
	if last == nil {
		return ready
	}
	if i := slices.IndexFunc(ready, func(n *corev1.Node) bool { return n.Name == *last }); i >= 0 {
		ready[0], ready[i] = ready[i], ready[0]
	}
	return ready
}

func (c *Collector) checkFrom(ctx context.Context, node *corev1.Node, check nodestats.Check) ([]nodestats.CheckResult, error) {
	ctx, cancel := context.WithTimeout(ctx, nodestats.MaxCheckTime)
	defer cancel()
	return send[[]nodestats.CheckResult](ctx, c.agents, node, call{target: nodestats.CheckPath, content: check})
}
