package series

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/server/collector"
)

// round adds one reading of each node to the table. It holds no view, because a round may take minutes.
type round struct {
	*History
	span    time.Duration // since the previous round
	wasBusy map[string]bool

	mu sync.Mutex // guards the counts of nodes and busy
	outcome
	counted, busyUncounted, silent int
}

func (r *round) subjects() subjects { return subjects{r.cfg.View(), r.table} }

func (r *round) begin() {
	s := r.subjects()
	r.table.Begin(r.until, func(name string) types.UID { return namespaceUID(s.view, name) })
	s.addServices()
	for range s.view.List(nodes, "") {
		r.nodes++
	}
}

// add records one node. If it is gone or not ready, it is recorded as lost, and if it is silent, its pods are recorded as missing.
func (r *round) add(reading collector.Reading) {
	s := r.subjects()
	if reading.Node == nil {
		s.addLost(reading.Name)
		return
	}
	sample := &reading.Sample
	s.addUse(reading.Name, sample, reading.IsSilent)
	busy := sample.Window > 0 && r.addTraffic(s, sample)
	r.count(reading.Name, sample, busy, reading.IsSilent)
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
