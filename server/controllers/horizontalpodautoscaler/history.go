package horizontalpodautoscaler

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// longest is the longest time that a window or a policy looks back: what validation allows.
const longest = time.Hour

// pause is how long a new size stands at least: less than the time between two measurements, so that each is answered once.
const pause = 10 * time.Second

// history is what was recommended and done lately for one autoscaler.
type history struct {
	uid types.UID
	// wanted are the recommendations, in order of time; of equal ones in a row only the last is kept, which covers them.
	wanted []recommendation
	done   []change
	round  round
}

type recommendation struct {
	at       time.Time
	replicas int32
}

// change is a resize by so many pods.
type change struct {
	at       time.Time
	from, to int32
}

// begin takes the present size for a recommendation if there is none, and takes back a change that was not carried out.
func (h *history) begin(present int32, now time.Time) {
	if len(h.wanted) == 0 {
		h.want(present, now)
	}
	if n := len(h.done); n > 0 && h.done[n-1].from == present && now.Sub(h.done[n-1].at) < time.Minute {
		h.done = h.done[:n-1]
	}
	old := func(at time.Time) bool { return now.Sub(at) > longest }
	h.wanted = slices.DeleteFunc(h.wanted, func(r recommendation) bool { return old(r.at) })
	h.done = slices.DeleteFunc(h.done, func(c change) bool { return old(c.at) })
}

func (h *history) want(replicas int32, now time.Time) {
	if n := len(h.wanted); n > 0 && h.wanted[n-1].replicas == replicas {
		h.wanted[n-1].at = now
		return
	}
	h.wanted = append(h.wanted, recommendation{now, replicas})
}

func (h *history) resized(from, to int32, now time.Time) {
	h.done = append(h.done, change{now, from, to})
}

// rests reports whether the size was changed just now, so that nothing was measured since.
func (h *history) rests(now time.Time) bool {
	n := len(h.done)
	return n > 0 && now.Sub(h.done[n-1].at) < pause
}

// bounds returns the lowest recommendation after up and the highest one after down, replicas being the newest.
func (h *history) bounds(replicas int32, up, down time.Time) (low, high int32) {
	low = replicas
	high = replicas
	for _, r := range h.wanted {
		if r.at.After(up) {
			low = min(low, r.replicas)
		}
		if r.at.After(down) {
			high = max(high, r.replicas)
		}
	}
	return low, high
}

// before is the size before what was done after since.
func (h *history) before(present int32, since time.Time) int32 {
	for _, c := range h.done {
		if c.at.After(since) {
			present -= c.to - c.from
		}
	}
	return present
}
