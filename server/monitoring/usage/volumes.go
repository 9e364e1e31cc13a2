package usage

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// Volumes asks the nodes for the file systems of their mounted claims, and returns them by node. The answers are not
// cached. A node that fails to answer is left out.
func (g *Gatherer) Volumes(ctx context.Context, nodes []*corev1.Node) map[string]map[nodestats.ClaimRef]nodestats.FS {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	all := map[string]map[nodestats.ClaimRef]nodestats.FS{}
	for _, node := range nodes {
		group.Go(func() error {
			summary, err := g.fetch(ctx, node, "")
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			all[node.Name] = summary.Claims()
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		g.log.Debug("cannot get the volume usage of a node", "error", err)
	}
	return all
}
