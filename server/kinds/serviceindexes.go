package kinds

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
)

// The indexes of Services.
const (
	// ByAllocated finds the Service with a cluster IP in its canonical form, or with a node port in decimal.
	ByAllocated = "allocated"
	// BySelector finds Services by the first label of their selector; see SelectorValue.
	BySelector = "selector"
	// ByHeldPort finds the Service that holds a loadbalancer.Port.
	ByHeldPort = "heldPort"
	// ByBalancer finds the Services of the type LoadBalancer, under OwnAddress or NoOwnAddress.
	ByBalancer = "balancer"
)

// The values of ByBalancer.
const (
	OwnAddress   = "own"
	NoOwnAddress = "other"
)

func serviceIndexes() map[string]fsm.IndexFunc {
	return map[string]fsm.IndexFunc{
		ByAllocated: func(obj fsm.Value) []string { return Allocated(obj.(*corev1.Service)) },
		BySelector: func(obj fsm.Value) []string {
			selector := obj.(*corev1.Service).Spec.Selector
			if len(selector) == 0 {
				return nil
			}
			key := slices.Min(slices.Collect(maps.Keys(selector)))
			return []string{SelectorValue(obj.GetNamespace(), key, selector[key])}
		},
		ByHeldPort: func(obj fsm.Value) (ports []string) {
			for _, p := range loadbalancer.HeldPorts(obj.(*corev1.Service)) {
				ports = append(ports, p.String())
			}
			return ports
		},
		ByBalancer: func(obj fsm.Value) []string {
			switch s := obj.(*corev1.Service); {
			case s.Spec.Type != corev1.ServiceTypeLoadBalancer:
				return nil
			case len(loadbalancer.Announced(s)) > 0:
				return []string{OwnAddress}
			}
			return []string{NoOwnAddress}
		},
	}
}

// SelectorValue returns the value of BySelector for one label.
func SelectorValue(namespace, key, value string) string { return namespace + "/" + key + "=" + value }

// ClusterIPs returns the valid addresses among the Service's cluster IPs.
func ClusterIPs(s *corev1.Service) []netip.Addr {
	var addresses []netip.Addr
	for _, ip := range s.Spec.ClusterIPs {
		if a, err := netip.ParseAddr(ip); err == nil {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// Allocated returns the Service's values of ByAllocated.
func Allocated(s *corev1.Service) []string {
	var values []string
	for _, a := range ClusterIPs(s) {
		values = append(values, a.String())
	}
	for _, p := range s.Spec.Ports {
		if p.NodePort != 0 {
			values = append(values, strconv.Itoa(int(p.NodePort)))
		}
	}
	if port := s.Spec.HealthCheckNodePort; port != 0 {
		values = append(values, strconv.Itoa(int(port)))
	}
	return values
}
