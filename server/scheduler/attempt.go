package scheduler

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/server/scheduler/dra"
)

// attempt holds the demands of the pod that is being tried, which several filters and scores read.
type attempt struct {
	volumes      *volumes     // nil if the pod has no PersistentVolumeClaims
	devices      *dra.Request // nil if the pod needs no devices
	provisioning *provisioning
}

// begin starts an attempt to place the pod.
func (cache *clusterCache) begin(pod *corev1.Pod, history *provisioning) *attempt {
	cache.attempt = attempt{volumes: cache.volumesOf(pod), devices: cache.devices.Request(pod), provisioning: history}
	return &cache.attempt
}

// try schedules one pod. If no node fits, it reports why, and preempts other pods if it may. It returns false if it has
// postponed the pod without a decision.
func (r *round) try(w *waiting) (decided bool) {
	pod := w.pod
	cache := r.state.cache
	began := time.Now()
	a := cache.begin(pod, &w.provisioning)
	if a.devices != nil {
		w.resourceClaims = a.devices.Keys
		if a.devices.Incomplete || !a.devices.Search(cache.deviceNodes(pod), &w.slowSearch) {
			r.state.queue.postpone(w, searchResumed, r.now)
			return false
		}
	}
	if message := w.provisioning.failure(a.volumes); message != "" {
		r.clearNomination(keyOf(pod))
		r.reportUnschedulable(pod, message, "")
		w.attempts = w.provisioning.failures() - 1
		r.state.queue.retry(w, r.now)
		r.state.stopwatch.tried(pod, began, false)
		return true
	}
	nominated := r.nominatedAhead(pod)
	d := cache.decide(pod, nominated, r.state.profiles[pod.Spec.SchedulerName])
	r.state.stopwatch.decided(began)
	switch {
	case d.on == nil:
		r.refuse(w, &d, nominated)
		r.state.stopwatch.tried(pod, began, false)
	case !r.reserve(w, d.on.obj):
		r.bind(w, d.on)
		r.state.stopwatch.tried(pod, began, true)
	}
	return true
}

// reserve asks for the pod's volumes and devices on the node, and reports whether the pod must wait for them.
func (r *round) reserve(w *waiting, node *corev1.Node) (wait bool) {
	a := &r.state.cache.attempt
	extended := w.pod.Status.ExtendedResourceClaimStatus
	wait = a.volumes.reserve(&r.plan, node, a.provisioning)
	var until time.Time
	if a.devices != nil {
		until = a.devices.Reserve(&r.plan, node)
		// This status cannot be removed, so it is the last write before the binding.
		status := a.devices.ExtendedStatus(node)
		claimsReady := !wait && until.IsZero()
		if claimsReady && status != nil && !equality.Semantic.DeepEqual(status, extended) {
			extended = status
			until = r.now.Add(podBackoff.Max)
		}
	}
	if !wait && until.IsZero() {
		return false
	}
	r.hold(w.pod, node.Name, extended)
	r.state.queue.park(w, storageChanged|nodeGone|nodeLabels, r.now)
	// Reset the backoff, so that the pod continues as soon as its claims are ready.
	w.attempts = 0
	w.failed = time.Time{}
	if !until.IsZero() && until.Before(w.ready) {
		r.state.queue.at(w, until)
	}
	return true
}

// refuse parks a pod that no node admits. Before it preempts, it deallocates the pod's ResourceClaims, which may be enough.
func (r *round) refuse(w *waiting, d *decision, nominated []*placed) {
	a := &r.state.cache.attempt
	nodeName := ""
	message := "deallocation of ResourceClaim completed"
	if a.devices != nil && a.devices.Release() {
		r.clearNomination(keyOf(w.pod))
		r.state.queue.retry(w, r.now)
	} else {
		nodeName, message = r.preempt(w.pod, d, nominated)
		if a.volumes.usesImages() {
			d.wakes |= copiesChanged | nodeTaints // a second copy needs a node that is not cordoned
		}
		w.awaited = a.volumes.awaited()
		r.state.queue.park(w, d.wakes, r.now)
	}
	if d.soon {
		w.attempts = 0
		w.failed = time.Time{}
	}
	r.reportUnschedulable(w.pod, joinSentences(summary(len(r.state.cache.order), d.reasons), message), nodeName)
}
