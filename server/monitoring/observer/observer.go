package observer

import (
	"context"
	"log/slog"
	"sync"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/kinds"
)

// Observer watches one server's state and samples the nodes. All fields but Collector are required.
type Observer struct {
	Record *observed.Record
	Store  *fsm.Store
	Kinds  *kinds.Registry
	// Collector is nil if the server must not contact the nodes.
	Collector *collector.Collector
	// Listeners translates the sites.
	Listeners func(fsm.View) []routing.Listener
	Log       *slog.Logger
}

// Run observes until ctx is canceled.
func (o Observer) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { o.watch(ctx) })
	if o.Collector != nil {
		wg.Go(func() { o.sample(ctx) })
	}
	wg.Wait()
}
