package volume

import (
	"context"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// statsTimeout keeps the list quick if a node has just failed.
const statsTimeout = 2 * time.Second

// usage asks the given nodes how many bytes each claim uses. It skips the nodes that do not respond in time.
func (c Cluster) usage(ctx context.Context, on []string) map[nodestats.ClaimRef]*uint64 {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(32)
	used := map[nodestats.ClaimRef]*uint64{}
	for _, node := range on {
		group.Go(func() error {
			var summary nodestats.Summary
			// A node that fails adds nothing, and does not stop the others. The first error is shown as a note below.
			err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(nodes, "", node, "proxy") + "/stats/summary"}, &summary)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			for claim, fs := range summary.Claims() {
				used[claim] = fs.UsedBytes
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		c.notef("The disk usage of some volumes is unknown: %v", err)
	}
	return used
}
