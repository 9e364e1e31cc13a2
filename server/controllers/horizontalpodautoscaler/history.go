package horizontalpodautoscaler

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// maxLookback is the longest stabilization window or policy period that validation allows.
const maxLookback = time.Hour

// minResizeInterval is the minimum time between a resize and the next regular plan. It is shorter than the time between two
// measurements, so the controller reacts to each measurement once.
const minResizeInterval = 10 * time.Second

// history holds the recent recommendations and resizes of one autoscaler.
type history struct {
	uid types.UID
	// recommendations are ordered by time. Of several equal ones in a row only the last is kept, because it expires last.
	recommendations []recommendation
	resizes         []change
	round           round
	// loads has the built-in metrics of this generation of the autoscaler, by name and target.
	loads      map[string]*load
	generation int64
}

type recommendation struct {
	at       time.Time
	replicas int32
}

// change is one resize of the target.
type change struct {
	at       time.Time
	from, to int32
}

// begin prepares the history for a plan. It uses the current size as the first recommendation, forgets the last resize if
// it did not take effect, and drops old entries.
func (h *history) begin(current int32, now time.Time) {
	if len(h.recommendations) == 0 {
		h.recommend(current, now)
	}
	if n := len(h.resizes); n > 0 && h.resizes[n-1].from == current && now.Sub(h.resizes[n-1].at) < time.Minute {
		h.resizes = h.resizes[:n-1]
	}
	old := func(at time.Time) bool { return now.Sub(at) > maxLookback }
	h.recommendations = slices.DeleteFunc(h.recommendations, func(r recommendation) bool { return old(r.at) })
	h.resizes = slices.DeleteFunc(h.resizes, func(c change) bool { return old(c.at) })
}

func (h *history) recommend(replicas int32, now time.Time) {
	if n := len(h.recommendations); n > 0 && h.recommendations[n-1].replicas == replicas {
		h.recommendations[n-1].at = now
		return
	}
	h.recommendations = append(h.recommendations, recommendation{now, replicas})
}

func (h *history) resized(from, to int32, now time.Time) {
	h.resizes = append(h.resizes, change{now, from, to})
}

func (h *history) resizedWithin(period time.Duration, now time.Time) bool {
	n := len(h.resizes)
	return n > 0 && now.Sub(h.resizes[n-1].at) < period
}

// bounds returns the lowest recommendation made after the time up, and the highest one made after the time down. Both
// include replicas, which is the newest recommendation.
func (h *history) bounds(replicas int32, up, down time.Time) (low, high int32) {
	low = replicas
	high = replicas
	for _, r := range h.recommendations {
		if r.at.After(up) {
			low = min(low, r.replicas)
		}
		if r.at.After(down) {
			high = max(high, r.replicas)
		}
	}
	return low, high
}

// sizeAt returns the size that the target had at the time since, by undoing the later resizes.
func (h *history) sizeAt(current int32, since time.Time) int32 {
	for _, c := range h.resizes {
		if c.at.After(since) {
			current -= c.to - c.from
		}
	}
	return current
}
