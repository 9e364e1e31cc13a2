package series

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/monitoring/history/series/table"
	"github.com/holt-project/holt/server/transport/fairness"
)

const (
	// A small cluster is sampled every livePeriod, until liveFor has passed since the last query.
	livePeriod = 10 * time.Second
	liveFor    = 30 * time.Second
	// The collector spaces the requests in a larger cluster, whose period is one minute for every nodesPerMinute.
	nodesPerMinute = 600
)

// Config configures a History. All fields but Off are required.
type Config struct {
	// Off makes Run only remove the file, and the handlers answer 404.
	Off       bool
	File      string
	Keys      func() encryption.Ring
	View      func() fsm.View
	Authz     auth.Rules
	Collector *collector.Collector
	// Peers lists the base URLs of the other servers, and Transport reaches them.
	Peers     func() []string
	Transport http.RoundTripper
	// Now is the wall clock.
	Now func() time.Time
	Log *slog.Logger
}

// History samples, stores and serves the metrics.
type History struct {
	cfg     Config
	table   *table.Table
	gate    *fairness.Gate
	queried atomic.Pointer[time.Time]
	last    atomic.Pointer[outcome]
	// wake signals a query. missed signals a gap that another server may be able to fill.
	wake, missed chan struct{}
}

// outcome describes a finished round. It is zero before the first.
type outcome struct {
	began time.Time // by the monotonic clock
	until time.Time // by the wall clock
	nodes int
	// uncounted is the number of ready nodes without a report of traffic.
	uncounted int
	// first says that this server has missed the time before the round. absent also holds if most nodes were silent.
	first, absent bool
	// busy has the nodes whose last report had traffic.
	busy map[string]bool
}

// New returns an empty History.
func New(cfg Config) *History {
	h := &History{cfg: cfg, table: table.New(cfg.Now()), gate: fairness.New(limits),
		wake: make(chan struct{}, 1), missed: make(chan struct{}, 1)}
	h.queried.Store(new(time.Time))
	h.last.Store(new(outcome))
	return h
}

// Run reads the file, samples until ctx is canceled, and writes the file. The state must have caught up.
func (h *History) Run(ctx context.Context) {
	if h.cfg.Off {
		h.removeFile()
		return
	}
	h.load()
	defer h.save()
	var copying sync.WaitGroup
	defer copying.Wait()
	copying.Go(func() { h.copyFromPeers(ctx) })
	subscription := h.cfg.Collector.Subscribe(collector.Interest{Use: true, IdleRoutes: true})
	defer subscription.Close()
	for h.sample(ctx, subscription) && h.awaitRound(ctx) {
	}
}

func restingPeriod(nodes int) time.Duration {
	return time.Duration(1+(nodes-1)/nodesPerMinute) * time.Minute
}

// awaitRound waits for a multiple of the period, so that a sample falls into one step. The first query starts a round at once.
func (h *History) awaitRound(ctx context.Context) bool {
	last := h.last.Load()
	for {
		period := restingPeriod(last.nodes)
		wake := h.wake
		if last.nodes > collector.SmallCluster {
			wake = nil
		} else if time.Since(*h.queried.Load()) < liveFor {
			period = livePeriod
			wake = nil
		}
		now := h.cfg.Now()
		wait := now.Truncate(period).Add(period).Sub(now)
		due := time.Now().Add(wait)
		if !sleep.OrWake(ctx, wait, wake) {
			return false
		}
		since := time.Since(last.began)
		isDue := since >= time.Second && !time.Now().Before(due)
		if since >= livePeriod || isDue {
			return true
		}
	}
}

// sample makes one round. It returns false if ctx is canceled.
func (h *History) sample(ctx context.Context, subscription *collector.Subscription) bool {
	last := h.last.Load()
	r := &round{History: h, wasBusy: last.busy, span: time.Since(last.began),
		outcome: outcome{began: time.Now(), until: h.cfg.Now().Round(time.Second), busy: map[string]bool{}}}
	r.first = r.span > nodestats.MaxWindow
	if r.first {
		r.span = time.Second
	}
	from := r.until.Add(-r.span)
	if from.Sub(last.until).Abs() <= time.Second { // the clock has not jumped
		from = last.until
	}
	r.begin()
	subscription.Round(ctx, r.add)
	if ctx.Err() != nil {
		return false
	}
	trafficIsComplete := !r.first && r.counted > 0 && table.Complete(len(r.busy), r.busyUncounted)
	h.table.End(from, r.until, trafficIsComplete)
	r.absent = r.first || 2*r.silent > r.counted+r.uncounted
	if last.absent && !r.absent {
		signal(h.missed)
	}
	h.last.Store(new(r.outcome))
	return true
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
