package collector

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
)

// Addresses returns the addresses at which proxies reach a pod. Across NAT, they reach a pod with hostNetwork at its node's
// address in the pod network.
func Addresses(v fsm.View, pod *corev1.Pod) (all []netip.Addr) {
	for _, podIP := range pod.Status.PodIPs {
		if address, err := netip.ParseAddr(podIP.IP); err == nil {
			all = append(all, address)
		}
	}
	node, exists := v.Get(fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName})
	if pod.Spec.HostNetwork && exists {
		all = append(all, nodenet.TunnelAddrs(node.Value.(*corev1.Node))...)
	}
	return all
}
