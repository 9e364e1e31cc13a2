package endpointslice

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// stopTime is how long clients wait for a deleted pod to exit. After that they go to the pod again, because one that ignores its
// signal would keep them waiting for its whole grace period.
const stopTime = 4 * time.Second

// hold decides whether the clients of one Service wait for an endpoint.
type hold struct {
	view    fsm.View
	now     time.Time
	service *corev1.Service
	// before are the Service's stored slices, and after are the planned ones.
	before, after []*discoveryv1.EndpointSlice
}

// setMark gives the planned slices their mark. It returns when the mark must be checked again, or the zero time.
func (h hold) setMark() (recheck time.Time) {
	mark := sleeping.MarkOf(h.view, h.service)
	if mark == "" {
		mark, recheck = h.replacementMark()
	}
	for _, slice := range h.after {
		delete(slice.Labels, appsleep.Label) // it may be a copy of the Service's label
		if mark != "" {
			slice.Labels[appsleep.Label] = string(mark)
		}
	}
	return recheck
}

// replacementMark holds the clients of a Service whose last ready pod was deleted, although its app still wants it. The hold
// begins in the same write as the pod's withdrawal. It outlasts the start of the next pod, because a pod without a readiness
// probe is ready before it listens.
func (h hold) replacementMark() (mark appsleep.Mark, recheck time.Time) {
	previous := appsleep.MarkOf(h.before)
	hasReady := hasEndpoint(h.after, isReady)
	begins := !hasReady && hasEndpoint(h.before, h.isReplaced)
	isReplacing := begins || previous.IsReplacing()
	if !isReplacing || !sleeping.CanHoldClients(h.service) || !h.wantsPods() {
		return "", recheck
	}
	oldPodServes := !hasReady && hasEndpoint(h.after, isStopping)
	end, hasEnd := previous.End()
	if !begins && !hasEnd && oldPodServes {
		return appsleep.MarkReplacingSlowly, recheck
	}
	if begins || !hasEnd {
		end = h.now.Add(appsleep.MaxReplacementWait).Truncate(time.Second)
	}
	slowAt := end.Add(stopTime - appsleep.MaxReplacementWait)
	switch {
	case oldPodServes && h.now.Before(slowAt):
		return appsleep.MarkReplacing(end), slowAt
	case oldPodServes:
		return appsleep.MarkReplacingSlowly, recheck
	case h.now.Before(end):
		return appsleep.MarkReplacing(end), end
	}
	return "", recheck
}

func hasEndpoint(all []*discoveryv1.EndpointSlice, is func(discoveryv1.Endpoint) bool) bool {
	return slices.ContainsFunc(all, func(slice *discoveryv1.EndpointSlice) bool { return slices.ContainsFunc(slice.Endpoints, is) })
}

func isReady(e discoveryv1.Endpoint) bool { return ptr.Deref(e.Conditions.Ready, false) }

func isStopping(e discoveryv1.Endpoint) bool {
	return ptr.Deref(e.Conditions.Serving, false) && ptr.Deref(e.Conditions.Terminating, false)
}

// isReplaced reports whether the pod of a ready endpoint was deleted, and a new one can start. A pod that has crashed or lost its node
// still exists when its endpoint becomes unready.
func (h hold) isReplaced(e discoveryv1.Endpoint) bool {
	if !isReady(e) || e.TargetRef == nil {
		return false
	}
	stored, exists := h.view.Get(fsm.Key{Resource: "pods", Namespace: e.TargetRef.Namespace, Name: e.TargetRef.Name})
	if !exists || stored.Value.GetUID() != e.TargetRef.UID {
		return true
	}
	pod := stored.Value.(*corev1.Pod)
	volumesMayMove := len(podrules.VolumeClaims(pod)) > 0 // holt volume move needs the drain first
	return pod.DeletionTimestamp != nil && failover.Replica(pod) && (volumesMayMove || !failover.IsStrandedByDrain(h.view, pod))
}

// wantsPods reports whether the Service selects the template of a Deployment or StatefulSet that is not scaled to zero.
func (h hold) wantsPods() bool {
	for _, resource := range []string{sleeping.Deployments, sleeping.StatefulSets} {
		for o := range h.view.List(resource, h.service.Namespace) {
			if app, _ := sleeping.AppOf(o); !app.IsOff() && selects(h.service, app.Template.Labels) {
				return true
			}
		}
	}
	return false
}
