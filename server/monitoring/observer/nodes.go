package observer

import (
	"cmp"
	"context"
	"crypto/rand"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/monitoring/usage"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// The delay between two rounds is calmDelay, or alertDelay while some traffic is failing.
	calmDelay  = 20 * time.Second
	alertDelay = 10 * time.Second
	// usageInterval is the shortest time between two measurements of memory and volumes.
	usageInterval = 50 * time.Second
	// nodeDelay spaces the requests in a cluster of more than smallCluster nodes.
	smallCluster  = 50
	nodeDelay     = 100 * time.Millisecond
	maxConcurrent = 8
	agentTimeout  = 5 * time.Second
)

// sample asks the nodes in rounds until ctx is canceled.
func (o Observer) sample(ctx context.Context) {
	reader := rand.Text()
	var previous, measured time.Time
	for {
		r := &round{Observer: o, reader: reader, from: previous, until: time.Now(), traffic: map[nodestats.Target]observed.Window{}}
		r.withUsage = time.Since(measured) >= usageInterval
		if r.withUsage {
			measured = r.until
		}
		r.askAll(ctx)
		delay := calmDelay
		// An agent's first answer covers all the time since it started, so it says nothing about the present.
		if !previous.IsZero() && o.Record.AddTraffic(withServedElsewhere(r.traffic), o.locator()) {
			delay = alertDelay
		}
		o.Record.Expire(r.until)
		previous = r.until
		if !sleep.For(ctx, delay) {
			return
		}
	}
}

// round asks each ready node once.
type round struct {
	Observer
	reader      string
	from, until time.Time
	withUsage   bool

	mu      sync.Mutex
	traffic map[nodestats.Target]observed.Window
}

func (r *round) askAll(ctx context.Context) {
	var names []string
	for o := range r.Store.View().List("nodes", "") {
		names = append(names, o.Name)
	}
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	for _, name := range names {
		if len(names) > smallCluster && !sleep.For(ctx, nodeDelay) {
			break
		}
		group.Go(func() error { return r.ask(ctx, name) })
	}
	if err := group.Wait(); err != nil {
		r.Log.Debug("cannot get the traffic or the usage of some nodes", "error", err)
	}
}

func (r *round) ask(ctx context.Context, name string) error {
	node := volumeutil.Node(r.Store.View(), name)
	if node == nil || !podrules.NodeReady(node) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	sample, err := usage.Traffic(ctx, r.Agents, node, r.reader)
	if err != nil {
		return err
	}
	r.addTraffic(sample)
	if r.withUsage {
		return r.measure(ctx, node)
	}
	return nil
}

func (r *round) addTraffic(sample *nodestats.Sample) {
	// If the node has missed a round, its sample reaches further back than the round does.
	from := r.from
	began := r.until.Add(-sample.Window)
	if from.Sub(began) > agentTimeout {
		from = began
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range sample.Traffic {
		if t.IsIdle() {
			continue
		}
		w := r.traffic[t.Target]
		if w.From.IsZero() || from.Before(w.From) {
			w.From = from
		}
		w.Until = r.until
		w.Total += t.Total + t.Outcomes[nodestats.NoRoute]
		w.Failed += t.Failed
		w.Outcomes.Add(t.Outcomes)
		r.traffic[t.Target] = w
	}
}

// withServedElsewhere fills in that field of each window.
func withServedElsewhere(traffic map[nodestats.Target]observed.Window) map[nodestats.Target]observed.Window {
	objectOf := func(t nodestats.Target) nodestats.Target {
		return nodestats.Target{Kind: t.Kind, Namespace: t.Namespace, Name: t.Name}
	}
	served := func(w observed.Window) uint64 { return w.Total - min(w.Total, w.Failed+w.Outcomes[nodestats.NoRoute]) }
	byObject := map[nodestats.Target]uint64{}
	for target, w := range traffic {
		byObject[objectOf(target)] += served(w)
	}
	for target, w := range traffic {
		w.ServedElsewhere = byObject[objectOf(target)] - served(w)
		traffic[target] = w
	}
	return traffic
}

// locator returns a function that finds the object and the Services of a target. The sites are translated on first use.
func (o Observer) locator() func(nodestats.Target) (fsm.Key, []fsm.Key) {
	view := o.Store.View()
	type route struct {
		object     fsm.Key
		host, path string
	}
	backends := sync.OnceValue(func() map[route][]fsm.Key {
		all := map[route][]fsm.Key{}
		for _, host := range summary.Hosts(o.Listeners(view)) {
			for _, p := range host.Paths {
				at := route{p.Object, host.Name, p.Text}
				if p.Service.Name != "" {
					all[at] = append(all[at], p.Service)
				}
			}
		}
		return all
	})
	return func(t nodestats.Target) (fsm.Key, []fsm.Key) {
		kind, _ := holtapi.DiagnosedKindNamed(t.Kind)
		object, exists := view.Get(fsm.Key{Resource: kind.Resource, Namespace: t.Namespace, Name: t.Name})
		if !exists {
			return fsm.Key{}, nil
		}
		if _, isService := object.Value.(*corev1.Service); isService {
			return object.Key, []fsm.Key{object.Key}
		}
		return object.Key, backends()[route{object.Key, cmp.Or(t.Host, "*"), t.Path}]
	}
}
