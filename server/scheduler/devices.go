package scheduler

import (
	"iter"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/scheduler/dra"
)

// searchPoll is how soon the next plan looks for the result of a search that runs in the background.
const searchPoll = 20 * time.Millisecond

var (
	// leaderLimits keep the leader's loop moving. The timeout is Kubernetes'.
	leaderLimits = dra.Limits{ForegroundWait: 50 * time.Millisecond, Timeout: 10 * time.Second}
	// blockingLimits are for holt plan and holt why, which delay only their own caller.
	blockingLimits = dra.Limits{ForegroundWait: 10 * time.Second, Timeout: 3 * time.Second}
)

// checkDevices admits the nodes on which all ResourceClaims of the pod are or can be allocated.
func checkDevices(cache *clusterCache, _ *corev1.Pod) check {
	devices := cache.attempt.devices
	if devices == nil {
		return check{}
	}
	return check{
		admits: func(slot int) bool { return devices.Refuse(cache.slots[slot].obj) == "" },
		why:    func(slot int) []string { return []string{devices.Refuse(cache.slots[slot].obj)} },
	}
}

// deviceScore prefers the nodes that have the first choices of prioritized lists.
func deviceScore(cache *clusterCache, _ *corev1.Pod) scoreFunc {
	devices := cache.attempt.devices
	if devices == nil {
		return nil
	}
	return func(slots []int, scores []float64) {
		for i, slot := range slots {
			scores[i] = float64(devices.Score(cache.slots[slot].obj))
		}
		normalize(scores, false)
	}
}

// deviceNodes yields the nodes that the pod may use once they have room. Only these are searched for devices.
func (cache *clusterCache) deviceNodes(pod *corev1.Pod) iter.Seq[*corev1.Node] {
	checks := cache.checks(pod, func(f *filter) bool { return f.local && f.unresolvable })
	return func(yield func(*corev1.Node) bool) {
		for _, slot := range cache.order {
			if refusal(checks, slot) == nil && !yield(cache.slots[slot].obj) {
				return
			}
		}
	}
}

// beginDevices starts the inventory's plan, and wakes the pods whose own ResourceClaims have changed.
func (r *round) beginDevices() {
	freed, resume := r.state.cache.devices.Begin(r.view, r.now)
	if freed {
		r.state.happened |= devicesChanged
	}
	if resume {
		r.state.happened |= searchResumed
	}
	for _, w := range r.state.queue.claimants {
		if slices.ContainsFunc(w.resourceClaims, func(k fsm.Key) bool { return r.state.changed[k] }) {
			r.state.queue.backoff(w, r.now)
		}
	}
}
