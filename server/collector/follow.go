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
	// minPause follows a round that has taken longer than its interval.
	minPause = 10 * time.Millisecond
	// maxCounterAge bounds how old the counters are that a slow follower takes from a faster one.
	maxCounterAge = time.Second
)

// FollowTraffic implements TrafficSource.
func (c *Collector) FollowTraffic(ctx context.Context, namespace string, interval time.Duration, deliver func(TrafficRound)) {
	f := &follower{collector: c, namespace: namespace, nodes: map[string]*followedNode{}}
	for {
		began := time.Now()
		ready := c.readyNodes()
		period := max(interval, time.Duration(len(ready))*timePerNode)
		round := f.round(ctx, ready, period)
		if ctx.Err() != nil {
			return
		}
		deliver(round)
		pause := max(time.Until(began.Add(period)), minPause)
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

// CurrentTraffic returns a single round, which only describes the present.
func (c *Collector) CurrentTraffic(ctx context.Context, namespace string) TrafficRound {
	f := &follower{collector: c, namespace: namespace, nodes: map[string]*followedNode{}}
	return f.round(ctx, c.readyNodes(), 0)
}

// follower turns the counters of one namespace into rounds.
type follower struct {
	collector *Collector
	namespace string

	mu    sync.Mutex // guards nodes and the round that is being built
	nodes map[string]*followedNode
}

func (f *follower) round(ctx context.Context, ready []*corev1.Node, period time.Duration) TrafficRound {
	round := TrafficRound{Endpoints: map[netip.Addr]Endpoint{}}
	maxAge := min(period/2, maxCounterAge)
	f.collector.askEach(ready, func(node *corev1.Node) error {
		counters, err := f.collector.endpointCounters(ctx, node, f.namespace, maxAge)
		f.mu.Lock()
		defer f.mu.Unlock()
		if err != nil {
			round.Silent = append(round.Silent, node.Name)
			return err
		}
		if f.nodes[node.Name] == nil {
			f.nodes[node.Name] = &followedNode{}
		}
		f.nodes[node.Name].advance(counters, round.Endpoints)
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
