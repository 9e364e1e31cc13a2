package server

import (
	"context"
	"time"

	"github.com/holt-project/holt/server/aggregator"
	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/controllers/horizontalpodautoscaler"
)

// catalogWait bounds how long discovery and OpenAPI wait for the newest state.
const catalogWait = 2 * time.Second

// aggregation connects a server to other API servers.
type aggregation struct {
	state   state
	servers *aggregator.Aggregator
	// metrics reads their metrics for the autoscaler.
	metrics *horizontalpodautoscaler.Fetcher
	purger  *aggregator.Purger
}

func newAggregation(s *server) aggregation {
	servers := aggregator.New(s.store, s.kinds, s.services, s.cfg.Log)
	return aggregation{state{s.store, s.raft}, servers, horizontalpodautoscaler.NewFetcher(servers), aggregator.NewPurger(servers)}
}

// catalog is the source of discovery and OpenAPI.
func (a aggregation) catalog(ctx context.Context) catalog.Catalog {
	ctx, cancel := context.WithTimeout(ctx, catalogWait)
	defer cancel()
	_ = a.state.Linearize(ctx) // without a majority, clients still need discovery for their cached reads
	v := a.state.View()
	return catalog.Of(v, a.servers.APIs(ctx, v)...)
}
