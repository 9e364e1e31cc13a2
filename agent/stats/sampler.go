package stats

import (
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	// Each server has one reader (two in v0.4.0), and a new one after each restart.
	maxReaders    = 32
	maxReaderName = 64
)

// Sampler serves nodestats.SamplePath. It remembers each server's previous counters, so a server keeps no counters of any
// node.
type Sampler struct {
	summary  func() *nodestats.Summary
	counters func() ([]nodestats.Counter, error)
	log      *slog.Logger
	started  time.Time

	mu      sync.Mutex
	readers map[string]*reader // guarded by mu
}

// reader has the counters at a server's previous request.
type reader struct {
	lastRequest time.Time
	cpu         map[types.UID]reading // the node has the empty UID
	counted     time.Time
	traffic     map[nodestats.Target]nodestats.Counter // only those above zero; nil before the first
}

// NewSampler is called when the agent starts. counters returns all counters of traffic, or an error.
func NewSampler(summary func() *nodestats.Summary, counters func() ([]nodestats.Counter, error), log *slog.Logger) *Sampler {
	return &Sampler{summary: summary, counters: counters, log: log, started: time.Now(), readers: map[string]*reader{}}
}

func (s *Sampler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	name := query.Get("reader")
	if name == "" || len(name) > maxReaderName {
		http.Error(w, "the \"reader\" parameter is required and must be at most 64 bytes long", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	var summary *nodestats.Summary
	if query.Get("use") != "false" {
		summary = s.summary()
	}
	if err := json.NewEncoder(w).Encode(s.sample(name, summary, query.Get("idle") == "true")); err != nil {
		s.log.Debug("cannot send the sample", "error", err)
	}
}

// sample returns a sample for the named reader, with only the traffic if summary is nil. If the counters cannot be read, it logs that
// and leaves out the traffic.
func (s *Sampler) sample(name string, summary *nodestats.Summary, idle bool) *nodestats.Sample {
	counters, err := s.counters()
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.reader(name)
	out := &nodestats.Sample{}
	if summary != nil {
		out = r.use(summary)
	}
	if err != nil {
		s.log.Warn("cannot read the traffic counters, so the servers will miss this node's traffic", "error", err)
		return out
	}
	window := time.Since(r.counted)
	started := r.traffic == nil
	traffic := r.advance(counters, idle)
	if window <= nodestats.MaxWindow {
		out.Window = window
		out.Started = started
		out.Traffic = traffic
	}
	return out
}

func (s *Sampler) reader(name string) *reader {
	maps.DeleteFunc(s.readers, func(_ string, r *reader) bool { return time.Since(r.lastRequest) > nodestats.MaxWindow })
	if s.readers[name] == nil {
		if len(s.readers) == maxReaders {
			byAge := func(a, b string) int { return s.readers[a].lastRequest.Compare(s.readers[b].lastRequest) }
			delete(s.readers, slices.MinFunc(slices.Collect(maps.Keys(s.readers)), byAge))
		}
		s.readers[name] = &reader{counted: s.started}
	}
	s.readers[name].lastRequest = time.Now()
	return s.readers[name]
}

// use averages the CPU over the time since the previous request for it. A summary's own rates may cover only ten seconds of that
// time.
func (r *reader) use(summary *nodestats.Summary) *nodestats.Sample {
	previous := r.cpu
	r.cpu = make(map[types.UID]reading, len(previous))
	return summary.Sample(func(pod *nodestats.Pod, cpu *nodestats.CPU) *uint64 {
		var uid types.UID
		if pod != nil {
			uid = pod.PodRef.UID
		}
		now := reading{cpu.Time.Time, time.Duration(*cpu.UsageCoreNanoSeconds)}
		r.cpu[uid] = now
		before, known := previous[uid]
		// Average a new pod's usage over the whole window, or its busy first second would represent all of it. The extra
		// second is there because start times are rounded down.
		node, hasWindow := previous[""]
		startedInWindow := hasWindow && pod != nil && pod.StartTime.Add(time.Second).After(node.at)
		if !known && startedInWindow {
			before = reading{at: node.at}
			known = true
		}
		if rate := now.rateSince(before); known && rate != nil {
			return rate
		}
		return cpu.UsageNanoCores
	})
}

// advance returns the traffic since the previous call.
func (r *reader) advance(counters []nodestats.Counter, idle bool) (all []nodestats.Traffic) {
	previous := r.traffic
	r.counted = time.Now()
	r.traffic = make(map[nodestats.Target]nodestats.Counter, len(previous))
	for _, c := range counters {
		if !c.IsIdle() {
			r.traffic[c.Target] = c
		}
		t := c.Traffic
		if before, known := previous[c.Target]; known {
			t = difference(c, before)
		}
		active := !t.IsIdle() || t.Reset
		reportIdle := idle && t.Kind != nodestats.KindService
		if active || reportIdle {
			all = append(all, t)
		}
	}
	return all
}

func difference(now, before nodestats.Counter) nodestats.Traffic {
	if now.ID != before.ID {
		return nodestats.Traffic{Target: now.Target, Reset: true}
	}
	return now.Since(before.Traffic)
}
