package agent

import (
	"context"

	"github.com/holt-project/holt/agent/sctp"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/servicefeed"
)

// serveSCTP keeps the rules of SCTP Services until ctx ends.
func serveSCTP(ctx context.Context, a *agent) {
	table := sctp.New(sctp.Config{Node: a.Name, PodCIDRs: dualstack.PodSubnets(a.node), Transact: a.network.Transact})
	a.network.KeepTable("holt-sctp", table.Ensure)
	a.cluster.feed.Follow(ctx, func(changed []servicefeed.Entry) {
		if err := table.Update(changed); err != nil {
			a.Log.Error("the rules of SCTP Services could not be written; it is tried again", "error", err)
		}
	})
}
