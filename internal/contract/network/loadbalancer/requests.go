package loadbalancer

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
)

// metalLB reads one of MetalLB's annotations, under today's prefix or the earlier one.
func metalLB(svc *corev1.Service, name string) string {
	return cmp.Or(svc.Annotations["metallb.io/"+name], svc.Annotations["metallb.universe.tf/"+name])
}

// RequestedAddresses returns the list of addresses that the Service asks for, as its author wrote it.
func RequestedAddresses(svc *corev1.Service) string {
	return cmp.Or(svc.Annotations[AddressesAnnotation], svc.Spec.LoadBalancerIP, metalLB(svc, "loadBalancerIPs"))
}

// RequestedRange returns the name of the range that the Service asks for, or "".
func RequestedRange(svc *corev1.Service) string {
	return cmp.Or(svc.Annotations[RangeAnnotation], metalLB(svc, "address-pool"))
}

// SharingKey returns the key by which the Service shares its addresses with other Services, or "".
func SharingKey(svc *corev1.Service) string {
	if _, site := svc.Annotations[NodesAnnotation]; site { // its address must stay on its own nodes
		return ""
	}
	return metalLB(svc, "allow-shared-ip")
}
