package warnings

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// Service warns about deprecated fields, and about fields that the Service's type ignores.
func Service(l *List, service *corev1.Service) {
	s := &service.Spec
	path := field.NewPath("spec")
	const hints = "service.kubernetes.io/topology-aware-hints"
	l.addIf(metav1.HasAnnotation(service.ObjectMeta, hints),
		"annotation "+hints+" is deprecated, please use "+corev1.AnnotationTopologyMode+" instead")
	ignoredInService(l, service)
	headless := s.ClusterIP == corev1.ClusterIPNone
	external := s.Type == corev1.ServiceTypeExternalName
	l.addIf(headless && s.LoadBalancerIP != "", "spec.loadBalancerIP is ignored for headless services")
	l.addIf(headless && s.SessionAffinity == corev1.ServiceAffinityClientIP, "spec.SessionAffinity is ignored for headless services")
	switch {
	case len(s.ExternalIPs) == 0:
	case headless:
		l.add("spec.externalIPs is ignored for headless services")
	case external:
		l.add(`spec.externalIPs is ignored when spec.type is "ExternalName"`)
	default:
		l.add("spec.externalIPs is deprecated and may no longer be implemented in some clusters; " +
			"Holt serves only the addresses allowed by an agent's --allowed-external-ips")
	}
	for i, ip := range s.ExternalIPs {
		l.ip(path.Child("externalIPs").Index(i), ip)
	}
	for i, cidr := range s.LoadBalancerSourceRanges {
		l.cidr(path.Child("loadBalancerSourceRanges").Index(i), strings.TrimSpace(cidr))
	}
	l.addIf(!external && s.ExternalName != "", `spec.externalName is ignored when spec.type is not "ExternalName"`)
	l.addIf(ptr.Deref(s.TrafficDistribution, "") == "PreferClose", `spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"`)
}

// EndpointSlice warns about domain names, and about addresses that are not in their canonical form.
func EndpointSlice(l *List, s *discoveryv1.EndpointSlice) {
	l.addIf(s.AddressType == discoveryv1.AddressTypeFQDN, "spec.addressType: FQDN endpoints are deprecated")
	if s.AddressType != discoveryv1.AddressTypeIPv6 { // a valid IPv4 address has only one form
		return
	}
	for i := range s.Endpoints {
		for j, ip := range s.Endpoints[i].Addresses {
			l.ip(field.NewPath("endpoints").Index(i).Child("addresses").Index(j), ip)
		}
	}
}

// Ingress warns about the class annotation.
func Ingress(l *List, i *networkingv1.Ingress) {
	l.addIf(i.Spec.IngressClassName == nil && metav1.HasAnnotation(i.ObjectMeta, "kubernetes.io/ingress.class"),
		`annotation "kubernetes.io/ingress.class" is deprecated, please use 'spec.ingressClassName' instead`)
}
