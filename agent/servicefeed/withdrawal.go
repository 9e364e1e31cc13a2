package servicefeed

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// withdrawalTimeout bounds the wait, because the leader delays the changes of large Services.
	withdrawalTimeout = 500 * time.Millisecond
	withdrawalPoll    = 2 * time.Millisecond
	// spreadTime is how much later than this node the other nodes may apply a change.
	spreadTime = 100 * time.Millisecond
)

// AwaitWithdrawal returns once the Services of a pod that is about to stop have withdrawn it, on the other nodes too. A program that
// got its signal earlier would close the connections that it has just accepted, or refuse clients that know of no other pod yet.
func (f *Feed) AwaitWithdrawal(ctx context.Context, pod *corev1.Pod) {
	ctx, cancel := context.WithTimeout(ctx, withdrawalTimeout)
	defer cancel()
	isActive := func(e discoveryv1.Endpoint) bool {
		return isOf(e, pod) && ptr.Deref(e.Conditions.Serving, true) && !ptr.Deref(e.Conditions.Terminating, false)
	}
	services := f.servicesOf(pod)
	for _, name := range services {
		for f.Get(name).has(isActive) {
			if !sleep.For(ctx, withdrawalPoll) {
				return
			}
		}
	}
	if len(services) > 0 {
		sleep.For(ctx, spreadTime)
	}
}

// servicesOf returns the Services that send clients to the pod.
func (f *Feed) servicesOf(pod *corev1.Pod) (names []types.NamespacedName) {
	isServing := func(e discoveryv1.Endpoint) bool { return isOf(e, pod) && ptr.Deref(e.Conditions.Serving, true) }
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, entry := range f.entries {
		if name.Namespace == pod.Namespace && entry.has(isServing) {
			names = append(names, name)
		}
	}
	return names
}

func (e Entry) has(is func(discoveryv1.Endpoint) bool) bool {
	return slices.ContainsFunc(e.Slices, func(slice *discoveryv1.EndpointSlice) bool { return slices.ContainsFunc(slice.Endpoints, is) })
}

// isOf compares addresses, because the servers leave the references to pods out of the slices that they send to agents.
func isOf(e discoveryv1.Endpoint, pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.PodIPs, func(ip corev1.PodIP) bool { return slices.Contains(e.Addresses, ip.IP) })
}
