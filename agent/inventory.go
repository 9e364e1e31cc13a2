package agent

import (
	"context"
	"time"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/inventory"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

// reclaimInterval is the delay between attempts to clean up after a transfer, or to remove a released local volume.
const reclaimInterval = time.Minute

// unsettledInterval is how often the target of a move checks whether the move was canceled, which none of its watches shows.
const unsettledInterval = 2 * time.Second

// maxInventoryPause is the longest that a change waits for the next pass of the inventory.
const maxInventoryPause = 500 * time.Millisecond

// newInventory wires the inventory of the node's volumes, except for Images and RenameImage.
func newInventory(cluster *cluster, images *sizedVolumes) *inventory.Inventory {
	api := inventory.API{Client: cluster.api, Node: cluster.node}
	return &inventory.Inventory{
		Node:      cluster.node,
		Dirs:      volume.LocalDirs{Dir: cluster.transfers.Dir, Node: cluster.node},
		Transfers: cluster.transfers,
		Reader:    api,
		Writer:    api,
		Cached: func() inventory.Records {
			return inventory.Records{Volumes: cluster.volumes.List(), Copies: images.records.List()}
		},
		CachedNode:    cluster.ownNode,
		CachedHasNode: func(name string) bool { return cluster.nodes.Get("", name) != nil },
		Event:         cluster.recordNode,
		Log:           cluster.log,
	}
}

// reclaimVolumes cleans up after transfers, and finishes the deletion of released local volumes, until ctx ends. Failures
// are logged, and the next pass tries again.
func (c *cluster) reclaimVolumes(ctx context.Context) {
	soon := time.AfterFunc(reclaimInterval, c.wake.volumes.raise)
	defer soon.Stop()
	onChange(ctx, c.wake.volumes, reclaimInterval, func() {
		records := c.inventory.Cached()
		err := c.transfers.Settle(ctx, records.Volumes, records.Copies)
		if err != nil && ctx.Err() == nil {
			c.log.Warn("failed to clean up after a volume transfer; will retry", "error", err)
		}
		if err == nil && c.transfers.Unsettled() {
			soon.Reset(unsettledInterval)
		}
		if err := c.inventory.Reclaim(ctx); err != nil && ctx.Err() == nil {
			c.log.Warn("failed to remove some released local volumes; will retry", "error", err)
		}
		c.wake.inventory.raise()
	})
}

// keepInventory reports the node's volumes and looks after their trash until ctx ends. It starts once a server has listed all
// records.
func (c *cluster) keepInventory(ctx context.Context, images *sizedVolumes) {
	if !client.AwaitAll(ctx, c.volumes.Synced(), images.records.Synced(), c.nodes.Synced()) {
		return
	}
	failing := false
	onChange(ctx, c.wake.inventory, inventory.Interval, func() {
		began := time.Now()
		err := c.inventory.Update(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			c.log.Warn("cannot report the node's volumes; will retry", "error", err)
		}
		failing = err != nil
		// Each pass looks at every volume. Rest in between, so that a stream of changes takes at most a tenth of a core.
		sleep.For(ctx, min(9*time.Since(began), maxInventoryPause))
	})
}
