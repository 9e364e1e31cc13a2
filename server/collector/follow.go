package collector

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// timePerNode bounds the rate of one follower's requests, so the interval grows in a large cluster.
	timePerNode = 10 * time.Millisecond
	// maxCounterAge bounds how old the counters are that a slow follower takes from a faster one.
	maxCounterAge = time.Second
)

// FollowTraffic implements TrafficSource.
func (c *Collector) FollowTraffic(ctx context.Context, namespace string, interval time.Duration, deliver func(TrafficRound)) {
	f := &follower{routes: c.register(&Subscription{namespace: namespace}), nodes: map[string]*followedNode{}}
	defer f.routes.Close()
	for {
		began := time.Now()
		ready := c.readyNodes()
		period := max(interval, time.Duration(len(ready))*timePerNode)
		round := f.round(ctx, ready, period)
		if ctx.Err() != nil {
			return
		}
		deliver(round)
		if !sleep.For(ctx, time.Until(began.Add(period))) {
			return
		}
	}
}

// follower turns the counters of one namespace into rounds.
type follower struct {
	routes *Subscription

	mu    sync.Mutex // guards nodes and the round that is being built
	nodes map[string]*followedNode
}

func (f *follower) round(ctx context.Context, ready []*corev1.Node, period time.Duration) TrafficRound {
	round := TrafficRound{Endpoints: map[netip.Addr]Endpoint{}, Routes: map[nodestats.Target]nodestats.Traffic{}}
	c := f.routes.collector
	maxAge := min(period/2, maxCounterAge)
	c.askEach(ready, func(node *corev1.Node) error {
		counters, err := c.endpointCounters(ctx, node, f.routes.namespace, maxAge)
		var sample nodestats.Sample
		if err == nil {
			sample, err = f.routes.read(ctx, node, sampling{maxAge: maxAge, isUrgent: true})
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if err != nil {
			round.Silent = append(round.Silent, node.Name)
			return err
		}
		followed, hasAnswered := f.nodes[node.Name]
		if !hasAnswered {
			followed = &followedNode{}
			f.nodes[node.Name] = followed
		}
		followed.advance(counters, round.Endpoints)
		for _, t := range sample.Traffic {
			if hasAnswered && isRoute(t) {
				round.Routes[t.Target] = t.Plus(round.Routes[t.Target])
			}
		}
		return nil
	})
	slices.Sort(round.Silent)
	round.Time = time.Now()
	return round
}

// endpointCounters asks a node for the requests that its sites have sent to each endpoint in a namespace.
func (c *Collector) endpointCounters(ctx context.Context, node *corev1.Node, namespace string, maxAge time.Duration) ([]nodestats.Counter, error) {
	q := question{target: nodestats.EndpointsPath + "?namespace=" + url.QueryEscape(namespace), maxAge: maxAge, isUrgent: true}
	return share(ctx, c, node, q, func(ctx context.Context) ([]nodestats.Counter, error) {
		return send[[]nodestats.Counter](ctx, c.agents, node, call{target: q.target})
	})
}
