package sitecheck

import (
	"context"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/collector"
)

// unusedPods returns holtapi.SiteCheck.UnusedPods.
func unusedPods(ctx context.Context, view fsm.View, source Source, namespace string) (names []string) {
	stopping := stoppingBehindProxies(view, namespace)
	if len(stopping) == 0 {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, maxWindow)
	defer stop()
	round := source.CurrentTraffic(ctx, namespace)
	if round.MayLackClients(view) {
		return nil
	}
	isConnected := func(address netip.Addr) bool { return round.Endpoints[address].Open.Connections > 0 }
	for _, pod := range stopping {
		if !slices.ContainsFunc(collector.Addresses(view, pod), isConnected) {
			names = append(names, pod.Name)
		}
	}
	return names
}

// stoppingBehindProxies returns the pods that are being deleted, and whose connections the Service proxies count. The clients of
// a headless Service reach a pod directly, and a Service that publishes unready pods goes on making connections to them.
func stoppingBehindProxies(view fsm.View, namespace string) (pods []*corev1.Pod) {
	var lasting []labels.Selector
	for o := range view.List("services", namespace) {
		spec := o.Value.(*corev1.Service).Spec
		keepsLeadingThere := spec.ClusterIP == corev1.ClusterIPNone || spec.PublishNotReadyAddresses
		if keepsLeadingThere && len(spec.Selector) > 0 {
			lasting = append(lasting, labels.SelectorFromSet(spec.Selector))
		}
	}
	for o := range view.List("pods", namespace) {
		pod := o.Value.(*corev1.Pod)
		selectsPod := func(selector labels.Selector) bool { return selector.Matches(labels.Set(pod.Labels)) }
		if pod.DeletionTimestamp != nil && !slices.ContainsFunc(lasting, selectsPod) {
			pods = append(pods, pod)
		}
	}
	return pods
}
