package series

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/monitoring/usage"
)

const (
	maxConcurrent = 8
	agentTimeout  = 8 * time.Second
)

// round asks each ready node once. It holds no view while it waits, because a round may take minutes.
type round struct {
	*History
	span    time.Duration // since the previous round
	wasBusy map[string]bool
	// listed says that a node has sent the routes without requests. The other nodes have the same routes.
	listed atomic.Bool

	mu sync.Mutex // guards the counts of nodes and busy
	outcome
	counted, busyUncounted, silent int
}

func (r *round) subjects() subjects { return subjects{r.cfg.View(), r.table} }

// begin returns the names of the nodes.
func (r *round) begin() (names []string) {
	s := r.subjects()
	r.table.Begin(r.until, func(name string) types.UID { return namespaceUID(s.view, name) })
	s.addServices()
	for o := range s.view.List(nodes, "") {
		names = append(names, o.Name)
	}
	r.nodes = len(names)
	return names
}

// askAll samples the nodes concurrently. A node that fails does not stop the others, and only the first error is logged.
func (r *round) askAll(ctx context.Context, names []string) {
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	for _, name := range names {
		if len(names) > smallCluster && !sleep.For(ctx, nodeDelay) {
			break
		}
		group.Go(func() error { return r.ask(ctx, name) })
	}
	if err := group.Wait(); err != nil {
		r.cfg.Log.Debug("cannot sample some nodes for the history of metrics", "nodes", r.silent, "error", err)
	}
}

// ask samples one node. A node that is gone or not Ready is recorded as lost, which is not an error.
func (r *round) ask(ctx context.Context, name string) error {
	o, exists := r.cfg.View().Get(fsm.Key{Resource: nodes, Name: name})
	if !exists || !podrules.NodeReady(o.Value.(*corev1.Node)) {
		r.subjects().addLost(name)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	sample, err := usage.Sample(ctx, r.cfg.Agents, o.Value.(*corev1.Node), r.reader, !r.listed.Load())
	// A node that fails to answer is still recorded, with an empty sample that is marked as failed.
	if err != nil {
		sample = &nodestats.Sample{}
	}
	s := r.subjects()
	s.addUse(name, sample, err != nil)
	busy := sample.Window > 0 && r.addTraffic(s, sample)
	r.count(name, sample, busy, err != nil)
	return err
}

// addTraffic reports whether the node had any traffic.
func (r *round) addTraffic(s subjects, sample *nodestats.Sample) (busy bool) {
	window := sample.Window
	if sample.Started { // the first seconds of an agent must not stand for the whole span
		window = max(window, r.span)
	}
	for _, t := range sample.Traffic {
		s.addTraffic(t, window)
		busy = busy || t.Total > 0
		if t.Kind != nodestats.KindService {
			r.listed.Store(true)
		}
	}
	return busy
}

func (r *round) count(node string, sample *nodestats.Sample, busy, silent bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if silent {
		r.silent++
	}
	if sample.Window > 0 {
		r.counted++
	} else {
		r.uncounted++
	}
	if r.wasBusy[node] && (sample.Window <= 0 || sample.Started) {
		r.busyUncounted++
		busy = true
	}
	if busy {
		r.busy[node] = true
	}
}
