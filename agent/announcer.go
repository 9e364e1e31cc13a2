package agent

import (
	"context"
	"log/slog"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/announcer"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/upgrade"
)

// startAnnouncer makes the node compete for the addresses of load balancers.
func startAnnouncer(ctx context.Context, wg *sync.WaitGroup, c *cluster, upgrades *upgrade.Process, log *slog.Logger) {
	a := announcer.New(announcer.Config{Node: c.node, Nodes: c.nodes.List, Record: c.events.Record,
		Own:        func() *corev1.Node { return c.nodes.Get("", c.node) },
		Restarting: func() bool { return upgrades != nil && upgrades.Downtime() > 0 },
		Check: func(ctx context.Context) error {
			_, err := c.client.Fetch(ctx, "/readyz")
			return err
		},
	}, log)
	wg.Go(func() { a.Run(ctx) })
	wg.Go(func() { c.feed.Follow(ctx, func(changed []servicefeed.Entry) { a.Update(ctx, changed) }) })
}
