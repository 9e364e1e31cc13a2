package serviceproxy

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// NameLabel is the label by which a Service asks for another proxy than the default one.
const NameLabel = "service.kubernetes.io/service-proxy-name"

// Serves reports whether a Service has addresses of its own, and asks for no other proxy.
func Serves(s *corev1.Service) bool { return HasClusterIP(s) && !Delegated(s) }

// HasClusterIP reports whether a Service is neither headless nor an ExternalName.
func HasClusterIP(s *corev1.Service) bool {
	return s.Spec.Type != corev1.ServiceTypeExternalName && s.Spec.ClusterIP != "" && s.Spec.ClusterIP != corev1.ClusterIPNone
}

// Delegated reports whether a Service asks for another proxy.
func Delegated(s *corev1.Service) bool {
	_, ok := s.Labels[NameLabel]
	return ok
}

// Ignores reports whether a slice is labelled as that of a headless Service.
func Ignores(slice *discoveryv1.EndpointSlice) bool {
	_, ok := slice.Labels[corev1.IsHeadlessService]
	return ok
}

// UnknownBackend stands for all backends of a Service whose pods may start only after a client has come. NetworkPolicies must then
// let every client reach the proxy, which checks the client once it knows the pod.
var UnknownBackend = netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
