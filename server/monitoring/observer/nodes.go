package observer

import (
	"cmp"
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

const (
	// The delay between two rounds is calmDelay, or alertDelay while some traffic is failing.
	calmDelay  = 20 * time.Second
	alertDelay = 10 * time.Second
	// usageInterval is the shortest time between two measurements of memory and volumes.
	usageInterval = 50 * time.Second
	// maxSkew is how far a node's sample may begin before the round does, and still count as part of it.
	maxSkew = 5 * time.Second
)

// sample asks the nodes in rounds until ctx is canceled.
func (o Observer) sample(ctx context.Context) {
	subscription := o.Collector.Subscribe(collector.Interest{})
	defer subscription.Close()
	var previous, measured time.Time
	for {
		r := &round{Observer: o, from: previous, until: time.Now(), traffic: map[nodestats.Target]observed.Window{}}
		r.withUsage = time.Since(measured) >= usageInterval
		if r.withUsage {
			measured = r.until
		}
		subscription.Round(ctx, func(reading collector.Reading) { r.add(ctx, reading) })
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

// round sums up one reading of each node.
type round struct {
	Observer
	from, until time.Time
	withUsage   bool

	mu      sync.Mutex
	traffic map[nodestats.Target]observed.Window
}

func (r *round) add(ctx context.Context, reading collector.Reading) {
	if reading.Node == nil || reading.IsSilent {
		return
	}
	r.addTraffic(&reading.Sample)
	if !r.withUsage {
		return
	}
	if err := r.measure(ctx, reading.Node); err != nil {
		r.Log.Debug("cannot get the usage of a node", "error", err)
	}
}

func (r *round) addTraffic(sample *nodestats.Sample) {
	// If the node has missed a round, its sample reaches further back than the round does.
	from := r.from
	began := r.until.Add(-sample.Window)
	if from.Sub(began) > maxSkew {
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
