package endpointslice

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// setMark tells the proxies whether the Service's clients wait for an endpoint. It returns the mark.
func setMark(v fsm.View, s *corev1.Service, existing map[string]*discoveryv1.EndpointSlice, next []*discoveryv1.EndpointSlice, now time.Time) appsleep.Mark {
	mark := sleeping.MarkOf(v, s)
	if mark == "" {
		mark = replacementMark(v, s, slices.Collect(maps.Values(existing)), next, now)
	}
	for _, slice := range next {
		delete(slice.Labels, appsleep.Label) // it may be a copy of the Service's label
		if mark != "" {
			slice.Labels[appsleep.Label] = string(mark)
		}
	}
	return mark
}

// replacementMark holds the clients of a Service whose last ready pod was deleted, although its app still wants it. The hold
// begins in the same write as the pod's withdrawal, and ends a fixed time after the pod has stopped serving. It outlasts the
// start of the next pod, because a pod without a readiness probe is ready before it listens.
func replacementMark(v fsm.View, s *corev1.Service, before, after []*discoveryv1.EndpointSlice, now time.Time) appsleep.Mark {
	previous := appsleep.MarkOf(before)
	begins := !hasEndpoint(after, isReady) && hasEndpoint(before, func(e discoveryv1.Endpoint) bool { return isReady(e) && isReplaced(v, e) })
	if !begins && !previous.IsReplacing() || !sleeping.CanHoldClients(s) || !wantsPods(v, s) {
		return ""
	}
	end, hasEnd := previous.End()
	switch {
	case hasEnd && !begins && now.Before(end):
		return previous
	case hasEnd && !begins:
		return ""
	case hasEndpoint(after, isStopping):
		return appsleep.MarkReplacing
	}
	return appsleep.MarkReplacingUntil(now.Add(appsleep.MaxReplacementWait))
}

func hasEndpoint(all []*discoveryv1.EndpointSlice, is func(discoveryv1.Endpoint) bool) bool {
	return slices.ContainsFunc(all, func(slice *discoveryv1.EndpointSlice) bool { return slices.ContainsFunc(slice.Endpoints, is) })
}

func isReady(e discoveryv1.Endpoint) bool { return ptr.Deref(e.Conditions.Ready, false) }

func isStopping(e discoveryv1.Endpoint) bool {
	return ptr.Deref(e.Conditions.Serving, false) && ptr.Deref(e.Conditions.Terminating, false)
}

// isReplaced reports whether the endpoint's pod was deleted, and a new one can start. A pod that has crashed or lost its node
// still exists when its endpoint becomes unready.
func isReplaced(v fsm.View, e discoveryv1.Endpoint) bool {
	if e.TargetRef == nil {
		return false
	}
	stored, exists := v.Get(fsm.Key{Resource: "pods", Namespace: e.TargetRef.Namespace, Name: e.TargetRef.Name})
	if !exists || stored.Value.GetUID() != e.TargetRef.UID {
		return true
	}
	pod := stored.Value.(*corev1.Pod)
	return pod.DeletionTimestamp != nil && failover.Replica(pod) && !failover.IsStrandedByDrain(v, pod)
}

// wantsPods reports whether the Service selects the template of a Deployment or StatefulSet that is not scaled to zero.
func wantsPods(v fsm.View, s *corev1.Service) bool {
	for _, resource := range []string{sleeping.Deployments, sleeping.StatefulSets} {
		for o := range v.List(resource, s.Namespace) {
			if app, _ := sleeping.AppOf(o); !app.IsOff() && selects(s, app.Template.Labels) {
				return true
			}
		}
	}
	return false
}
