package collector

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// SmallCluster is the number of nodes up to which a Round asks them without a pause.
	SmallCluster = 50
	// nodeDelay spaces the requests in a larger cluster, so a round takes longer there.
	nodeDelay = 80 * time.Millisecond
	// maxOccasional is the maxConcurrent of a Round, which nobody is waiting for.
	maxOccasional = 8
)

// Interest says what a subscriber wants besides the traffic of all routes and Services that had clients.
type Interest struct {
	// Use asks for the use of nodes and pods.
	Use bool
	// IdleRoutes asks for the routes without requests. At least one Reading of a round has them, since all nodes have the same routes.
	IdleRoutes bool
}

// Reading is what one node has contributed to a round.
type Reading struct {
	Name string
	// Node is nil if the node is gone or not ready. It has then not been asked.
	Node *corev1.Node
	// IsSilent means that the node has not answered. Its traffic is in a later round.
	IsSilent bool
	// Sample covers the time since the node's last Reading. Nobody may modify it.
	Sample nodestats.Sample
}

// Subscription receives all traffic that the Collector learns of. One goroutine at a time may use it.
type Subscription struct {
	collector *Collector
	interest  Interest
	// namespace, unless empty, limits the traffic to one namespace.
	namespace string
	// lastRound is when the previous round began.
	lastRound time.Time
	// backlogs has, by node, the traffic that no round has taken yet.
	backlogs map[string]*backlog
}

// Subscribe returns a Subscription, which the caller must close.
func (c *Collector) Subscribe(interest Interest) *Subscription {
	return c.register(&Subscription{interest: interest})
}

func (c *Collector) register(s *Subscription) *Subscription {
	s.collector = c
	s.backlogs = map[string]*backlog{}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscriptions[s] = true
	return s
}

// Close ends the Subscription.
func (s *Subscription) Close() {
	s.collector.mu.Lock()
	defer s.collector.mu.Unlock()
	delete(s.collector.subscriptions, s)
}

// Round calls visit concurrently with a Reading of each node. It holds no view while it waits, because it may take minutes.
func (s *Subscription) Round(ctx context.Context, visit func(Reading)) {
	names, maxAge := s.beginRound()
	var hasIdleRoutes atomic.Bool
	var group errgroup.Group
	group.SetLimit(maxOccasional)
	for _, name := range names {
		if len(names) > SmallCluster && !sleep.For(ctx, nodeDelay) {
			break
		}
		group.Go(func() error {
			o, exists := s.collector.view().Get(fsm.Key{Resource: nodes, Name: name})
			if !exists || !podrules.NodeReady(o.Value.(*corev1.Node)) {
				visit(Reading{Name: name})
				return nil
			}
			node := o.Value.(*corev1.Node)
			asked := sampling{Interest: s.interest, maxAge: maxAge}
			asked.IdleRoutes = asked.IdleRoutes && !hasIdleRoutes.Load()
			sample, err := s.read(ctx, node, asked)
			if slices.ContainsFunc(sample.Traffic, isRoute) {
				hasIdleRoutes.Store(true)
			}
			visit(Reading{Name: name, Node: node, IsSilent: err != nil, Sample: sample})
			return err
		})
	}
	s.collector.logFailure(group.Wait())
}

func isRoute(t nodestats.Traffic) bool { return t.Kind != nodestats.KindService }

// beginRound returns the names of all nodes, and how old a sample may be to stand for this round. That is half the time since the
// previous one, so the subscriber gets news in every round.
func (s *Subscription) beginRound() (names []string, maxAge time.Duration) {
	if !s.lastRound.IsZero() {
		maxAge = time.Since(s.lastRound) / 2
	}
	s.lastRound = time.Now()
	view := s.collector.view()
	for o := range view.List(nodes, "") {
		names = append(names, o.Name)
	}
	s.collector.mu.Lock()
	defer s.collector.mu.Unlock()
	maps.DeleteFunc(s.backlogs, func(_ string, b *backlog) bool { return time.Since(b.updated) > nodestats.MaxWindow })
	return names, maxAge
}

// sampling describes one request for a sample.
type sampling struct {
	Interest
	maxAge   time.Duration
	isUrgent bool
}

// read takes a node's backlog. It asks the node first, unless another subscriber has just done so.
func (s *Subscription) read(ctx context.Context, node *corev1.Node, asked sampling) (sample nodestats.Sample, err error) {
	onlyTraffic := asked.Interest == Interest{}
	if !onlyTraffic || !s.hasRecent(node.Name, asked.maxAge) {
		if sample, err = s.collector.sample(ctx, node, asked); err != nil {
			return nodestats.Sample{}, err
		}
	}
	s.collector.mu.Lock()
	defer s.collector.mu.Unlock()
	taken := s.backlogs[node.Name]
	delete(s.backlogs, node.Name)
	return taken.mergeInto(sample), nil
}

func (s *Subscription) hasRecent(node string, maxAge time.Duration) bool {
	s.collector.mu.Lock()
	defer s.collector.mu.Unlock()
	b := s.backlogs[node]
	return b != nil && time.Since(b.updated) < maxAge
}

// sample asks a node, and adds its traffic to the backlog of every subscription.
func (c *Collector) sample(ctx context.Context, node *corev1.Node, asked sampling) (nodestats.Sample, error) {
	target := fmt.Sprintf("%s?reader=%s&use=%t&idle=%t", nodestats.SamplePath, url.QueryEscape(c.reader), asked.Use, asked.IdleRoutes)
	return share(ctx, c, node, question{target: target, isUrgent: asked.isUrgent}, func(ctx context.Context) (nodestats.Sample, error) {
		unlock, err := c.sampling.Lock(ctx, node.Name)
		if err != nil {
			return nodestats.Sample{}, err
		}
		defer unlock()
		sample, err := send[nodestats.Sample](ctx, c.agents, node, call{target: target, isOccasional: !asked.isUrgent})
		if err == nil {
			c.distribute(node.Name, sample)
		}
		return sample, err
	})
}

func (c *Collector) distribute(node string, sample nodestats.Sample) {
	if sample.Window <= 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for s := range c.subscriptions {
		if s.backlogs[node] == nil {
			s.backlogs[node] = &backlog{traffic: map[nodestats.Target]nodestats.Traffic{}}
		}
		s.backlogs[node].add(sample, s.namespace)
	}
}
