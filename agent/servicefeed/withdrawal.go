package servicefeed

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// withdrawalTimeout bounds the wait, because the leader delays the changes of large Services.
	withdrawalTimeout = 500 * time.Millisecond
	withdrawalPoll    = 2 * time.Millisecond
	// spreadTime is how much later than this node the other nodes may apply a change.
	spreadTime = 100 * time.Millisecond
)

// AwaitWithdrawal returns once the Services of a deleted pod list it as terminating. A pod that exits earlier would refuse the
// clients of proxies that know neither another pod, nor that they must wait for one.
func (f *Feed) AwaitWithdrawal(ctx context.Context, pod *corev1.Pod) {
	ctx, cancel := context.WithTimeout(ctx, withdrawalTimeout)
	defer cancel()
	isActive := func(e discoveryv1.Endpoint) bool { return isOf(e, pod) && !ptr.Deref(e.Conditions.Terminating, false) }
	holdsClients := false
	for _, name := range f.servicesOf(pod) {
		for f.Get(name).has(isActive) {
			if !sleep.For(ctx, withdrawalPoll) {
				return
			}
		}
		holdsClients = holdsClients || appsleep.MarkOf(f.Get(name).Slices).IsReplacing()
	}
	if holdsClients {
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
