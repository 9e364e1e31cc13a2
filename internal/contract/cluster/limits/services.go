package limits

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// atAddresses multiplies, because nodes serve each port at each external IP too.
func atAddresses(s *corev1.Service, ports int) int { return ports * (1 + len(s.Spec.ExternalIPs)) }

func servicePorts(s *corev1.Service) int { return atAddresses(s, len(s.Spec.Ports)) }

// endpoints multiplies, because nodes keep the backends of each port.
func endpoints(s *discoveryv1.EndpointSlice) int { return len(s.Endpoints) * max(1, len(s.Ports)) }

// sctpPorts have a limit of their own, because they become kernel rules for each backend.
func sctpPorts(s *corev1.Service) int {
	return atAddresses(s, sum(s.Spec.Ports, func(p *corev1.ServicePort) int { return oneIf(p.Protocol == corev1.ProtocolSCTP) }))
}

func nodePorts(s *corev1.Service) int {
	return oneIf(s.Spec.HealthCheckNodePort != 0) + sum(s.Spec.Ports, func(p *corev1.ServicePort) int { return oneIf(p.NodePort != 0) })
}

func loadBalancers(s *corev1.Service) int {
	return oneIf(s.Spec.Type == corev1.ServiceTypeLoadBalancer)
}

// sourceRanges multiplies, because the kernel holds each range once for each port.
func sourceRanges(s *corev1.Service) int {
	ranges := len(s.Spec.LoadBalancerSourceRanges)
	if ranges == 0 {
		ranges = strings.Count(s.Annotations[corev1.AnnotationLoadBalancerSourceRangesKey], "/")
	}
	return ranges * servicePorts(s)
}
