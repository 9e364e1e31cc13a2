package usage

import (
	"context"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// Visit asks the nodes for their whole summaries, which include disks. It calls visit concurrently with each answer. A
// node that fails to answer is skipped, and only the first error is logged.
func (g *Gatherer) Visit(ctx context.Context, nodes []*corev1.Node, visit func(node string, s *nodestats.Summary)) {
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	for _, node := range nodes {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, agentTimeout)
			defer cancel()
			s, err := g.fetch(ctx, node, "")
			if err == nil {
				visit(node.Name, s)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		g.log.Debug("cannot get the resource usage of a node", "error", err)
	}
}
