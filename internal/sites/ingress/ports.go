package ingress

import (
	"cmp"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/sites/external"
)

// ServicePort finds a TCP port of a Service by its number or name, where "" means the first port. An ExternalName Service
// accepts any port number. If there is no such port, it returns false, and the port must not be used.
func ServicePort(s *corev1.Service, port string) (corev1.ServicePort, bool) {
	for _, p := range s.Spec.Ports {
		isTCP := p.Protocol == "" || p.Protocol == corev1.ProtocolTCP
		if isTCP && (port == "" || port == p.Name || port == strconv.Itoa(int(p.Port))) {
			return p, true
		}
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return corev1.ServicePort{Port: int32(number)}, err == nil && s.Spec.Type == corev1.ServiceTypeExternalName
}

// ExternalTarget returns the host behind a port of a Service, if that has the type ExternalName. The Service may be nil.
func ExternalTarget(s *corev1.Service, port string) (t external.Target, ok bool) {
	if s == nil || s.Spec.Type != corev1.ServiceTypeExternalName {
		return t, false
	}
	p, ok := ServicePort(s, port)
	return external.Target{Namespace: s.Namespace, Kind: external.Name, Host: s.Spec.ExternalName,
		Port: uint16(cmp.Or(p.TargetPort.IntVal, p.Port))}, ok
}

// TargetPort returns the number that a Service's port has in a slice, or 0.
func TargetPort(slice *discoveryv1.EndpointSlice, port corev1.ServicePort) uint16 {
	for _, p := range slice.Ports {
		number := ptr.Deref(p.Port, 0)
		inRange := number == int32(uint16(number))
		if ptr.Deref(p.Name, "") == port.Name && inRange {
			return uint16(number)
		}
	}
	return 0
}
