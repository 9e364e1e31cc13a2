package eviction

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// observation is the available amount and the capacity of one signal.
type observation struct {
	available, capacity int64
	// lowered is the threshold while a volume on the signal's disk is stopped. Otherwise it is zero.
	lowered int64
}

// required returns how much must be available. With addMinReclaim, the minimum reclaim is added to the threshold.
func (o observation) required(t Threshold, addMinReclaim bool) int64 {
	amount := t.Value.Of(o.capacity)
	if addMinReclaim {
		amount += t.Reclaim.Of(o.capacity)
	}
	if o.lowered > 0 {
		return min(amount, o.lowered)
	}
	return amount
}

// observe returns the signals of a measurement. Signals that were not measured are left out.
func observe(n nodestats.Node) map[Signal]observation {
	out := map[Signal]observation{}
	put := func(signal Signal, available, capacity *uint64) {
		if available != nil && capacity != nil {
			out[signal] = observation{available: int64(*available), capacity: int64(*capacity)}
		}
	}
	if m := n.Memory; m != nil && m.AvailableBytes != nil && m.WorkingSetBytes != nil {
		all := *m.AvailableBytes + *m.WorkingSetBytes
		put(MemoryAvailable, m.AvailableBytes, &all)
	}
	if fs := n.FS; fs != nil {
		put(NodeFSAvailable, fs.AvailableBytes, fs.CapacityBytes)
		put(NodeFSInodesFree, fs.InodesFree, fs.Inodes)
	}
	if n.Runtime != nil && n.Runtime.ImageFS != nil {
		fs := n.Runtime.ImageFS
		put(ImageFSAvailable, fs.AvailableBytes, fs.CapacityBytes)
		put(ImageFSInodesFree, fs.InodesFree, fs.Inodes)
	}
	if p := n.PIDs; p != nil && p.Most != nil && p.Used != nil {
		out[PIDAvailable] = observation{available: *p.Most - *p.Used, capacity: *p.Most}
	}
	return out
}

// allocatableMemoryAvailable is the memory that is left below the limit of all pods. No threshold can name this signal.
const allocatableMemoryAvailable Signal = "allocatableMemory.available"

// observationFor returns the observation that a threshold is compared with. As in the kubelet, the hard threshold of memory
// also holds for the limit of all pods, which they can reach while the machine has memory left.
func observationFor(t Threshold, observed map[Signal]observation) (observation, bool) {
	o, ok := observed[t.Signal]
	if pods, limited := observed[allocatableMemoryAvailable]; limited && t.Signal == MemoryAvailable && t.Grace == 0 {
		o.available = min(o.available, pods.available)
	}
	return o, ok
}

// met reports whether the threshold is crossed. With addMinReclaim, the minimum reclaim is added to the threshold.
func met(t Threshold, observed map[Signal]observation, addMinReclaim bool) bool {
	o, ok := observationFor(t, observed)
	return ok && o.available < o.required(t, addMinReclaim)
}

// pressure follows the thresholds over time.
type pressure struct {
	thresholds []Threshold
	transition time.Duration
	since      map[Threshold]time.Time // since when each threshold has been met without a break
	starved    []Threshold             // past their grace; they stay until the minimum reclaim is reached
	seen       map[corev1.NodeConditionType]time.Time
}

func newPressure(thresholds []Threshold, transition time.Duration) *pressure {
	return &pressure{thresholds: thresholds, transition: transition,
		since: map[Threshold]time.Time{}, seen: map[corev1.NodeConditionType]time.Time{}}
}

// update records an observation, and returns the thresholds that have been crossed for their grace period, memory first.
func (p *pressure) update(observed map[Signal]observation, now time.Time) []Threshold {
	since := map[Threshold]time.Time{}
	var starved []Threshold
	for _, t := range p.thresholds {
		if !met(t, observed, slices.Contains(p.starved, t)) {
			continue
		}
		since[t] = now
		if before, ok := p.since[t]; ok {
			since[t] = before
		}
		p.seen[kinds[t.Signal].condition] = now
		if now.Sub(since[t]) >= t.Grace {
			starved = append(starved, t)
		}
	}
	slices.SortFunc(starved, func(a, b Threshold) int { return order(a.Signal) - order(b.Signal) })
	p.since = since
	p.starved = starved
	return starved
}

// forget ends a condition's transition period.
func (p *pressure) forget(condition corev1.NodeConditionType) { delete(p.seen, condition) }

func order(s Signal) int {
	return slices.Index([]Signal{MemoryAvailable, NodeFSAvailable, ImageFSAvailable, NodeFSInodesFree, ImageFSInodesFree, PIDAvailable}, s)
}

// conditions returns the pressure conditions whose thresholds are met now, or were met within the transition period.
func (p *pressure) conditions(now time.Time) []corev1.NodeConditionType {
	var out []corev1.NodeConditionType
	for _, c := range []corev1.NodeConditionType{corev1.NodeMemoryPressure, corev1.NodeDiskPressure, corev1.NodePIDPressure} {
		if at, ok := p.seen[c]; ok && (at.Equal(now) || now.Sub(at) < p.transition) {
			out = append(out, c)
		}
	}
	return out
}
