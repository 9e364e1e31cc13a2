package horizontalpodautoscaler

import (
	"context"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/controllers"
)

const (
	// slowInterval is the sync period of Kubernetes' autoscaler.
	slowInterval  = 15 * time.Second
	quickInterval = 200 * time.Millisecond
	// calmAfter is how long the quick rounds go on after the last sign of a surge.
	calmAfter = 1500 * time.Millisecond
)

// TrafficSource provides the open requests and connections. collector.TrafficSource documents it.
type TrafficSource interface {
	FollowTraffic(ctx context.Context, namespace string, interval time.Duration, deliver func(collector.TrafficRound))
}

// Follower follows the namespaces whose autoscalers use a built-in metric. A server has one, which works while the server leads.
// It is safe for concurrent use.
type Follower struct {
	source TrafficSource
	// inbox gets the surgeKey of each autoscaler whose namespace has a new round.
	inbox *controllers.Inbox

	mu         sync.Mutex
	namespaces map[string]*followed
}

// followed is the state of one namespace. Follower.mu guards it.
type followed struct {
	ctx         context.Context
	cancel      context.CancelFunc
	autoscalers map[fsm.Key]bool
	latest      *collector.TrafficRound // nil before the first round
	// calmAt is when the quick rounds may end. It is zero while there are none.
	calmAt time.Time
}

// NewFollower returns a Follower that follows nothing yet.
func NewFollower(source TrafficSource) *Follower {
	return &Follower{source: source, inbox: controllers.NewInbox(), namespaces: map[string]*followed{}}
}

// follow returns the latest round of an autoscaler's namespace, or nil. Rounds keep coming until forget is called or ctx ends.
func (f *Follower) follow(ctx context.Context, autoscaler fsm.Key) *collector.TrafficRound {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.namespaces[autoscaler.Namespace]
	if n == nil || n.ctx.Err() != nil { // the latter is left from an earlier term
		n = &followed{autoscalers: map[fsm.Key]bool{}}
		n.ctx, n.cancel = context.WithCancel(ctx)
		f.namespaces[autoscaler.Namespace] = n
		go f.source.FollowTraffic(n.ctx, autoscaler.Namespace, slowInterval, func(round collector.TrafficRound) { f.receive(n, round) })
	}
	n.autoscalers[autoscaler] = true
	return n.latest
}

func (f *Follower) forget(autoscaler fsm.Key) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.namespaces[autoscaler.Namespace]
	if n == nil {
		return
	}
	delete(n.autoscalers, autoscaler)
	if len(n.autoscalers) == 0 {
		n.cancel()
		delete(f.namespaces, autoscaler.Namespace)
	}
}

// Hurry follows a namespace closely for a moment. It does nothing unless an autoscaler there uses a built-in metric.
func (f *Follower) Hurry(namespace string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.namespaces[namespace]
	if n == nil || n.ctx.Err() != nil {
		return
	}
	if n.calmAt.IsZero() {
		go f.followQuickly(namespace, n)
	}
	n.calmAt = time.Now().Add(calmAfter)
}

// followQuickly ends only after a round, because in a large cluster the next one may take longer than calmAfter.
func (f *Follower) followQuickly(namespace string, n *followed) {
	ctx, cancel := context.WithCancel(n.ctx)
	defer cancel()
	f.source.FollowTraffic(ctx, namespace, quickInterval, func(round collector.TrafficRound) {
		f.mu.Lock()
		if time.Now().After(n.calmAt) {
			n.calmAt = time.Time{}
			cancel()
		}
		f.mu.Unlock()
		f.receive(n, round)
	})
}

func (f *Follower) receive(n *followed, round collector.TrafficRound) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n.latest != nil && !round.Time.After(n.latest.Time) { // a slow round may be overtaken by a quick one
		return
	}
	n.latest = &round
	for autoscaler := range n.autoscalers {
		f.inbox.Add(surgeKey(autoscaler))
	}
}
