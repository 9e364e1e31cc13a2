package loadbalancer

import (
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// internalAnnotations has the annotations by which clouds mark a load balancer as internal, each with the value that does so.
// An empty value stands for anything but "false".
var internalAnnotations = map[string]string{
	"cloud.google.com/load-balancer-type":                                "internal",
	"load-balancer.hetzner.cloud/disable-public-network":                 "",
	"networking.gke.io/load-balancer-type":                               "internal",
	"oci-network-load-balancer.oraclecloud.com/internal":                 "",
	"service.beta.kubernetes.io/alibaba-cloud-loadbalancer-address-type": "intranet",
	"service.beta.kubernetes.io/aws-load-balancer-internal":              "",
	"service.beta.kubernetes.io/aws-load-balancer-scheme":                "internal",
	"service.beta.kubernetes.io/azure-load-balancer-internal":            "",
	"service.beta.kubernetes.io/cce-load-balancer-internal-vpc":          "",
	"service.beta.kubernetes.io/do-loadbalancer-network":                 "internal",
	"service.beta.kubernetes.io/oci-load-balancer-internal":              "",
	"service.beta.kubernetes.io/openstack-internal-load-balancer":        "",
	"service.beta.kubernetes.io/scw-loadbalancer-private":                "",
	"service.kubernetes.io/ibm-load-balancer-cloud-provider-ip-type":     "private",
	"service.kubernetes.io/qcloud-loadbalancer-internal-subnetid":        "",
}

// IsClientAnnotation reports whether an annotation decides which clients may connect to a load balancer.
func IsClientAnnotation(key string) bool {
	_, marksInternal := internalAnnotations[key]
	return marksInternal || key == corev1.AnnotationLoadBalancerSourceRangesKey
}

func isInternal(svc *corev1.Service) bool {
	for key, marker := range internalAnnotations {
		value := strings.ToLower(strings.TrimSpace(svc.Annotations[key]))
		if value != "" && value != "false" && (marker == "" || value == marker) {
			return true
		}
	}
	return false
}

// sourceRanges returns the ranges that the Service lists in its field, or else in Kubernetes' annotation.
func sourceRanges(svc *corev1.Service) []string {
	if ranges := svc.Spec.LoadBalancerSourceRanges; len(ranges) > 0 {
		return SplitList(strings.Join(ranges, ","))
	}
	return SplitList(svc.Annotations[corev1.AnnotationLoadBalancerSourceRangesKey])
}

// RestrictsClients reports whether the Service has source ranges or is marked as internal. A Service of type NodePort
// counts too, because it keeps these annotations when its type is changed.
func RestrictsClients(svc *corev1.Service) bool {
	isExposed := svc.Spec.Type == corev1.ServiceTypeLoadBalancer || svc.Spec.Type == corev1.ServiceTypeNodePort
	return isExposed && (len(sourceRanges(svc)) > 0 || isInternal(svc))
}

// ofOtherController reports whether the Service's load balancer is not Holt's.
func ofOtherController(svc *corev1.Service) bool {
	return svc.Spec.LoadBalancerClass != nil || (len(svc.Status.LoadBalancer.Ingress) > 0 && !Owned(svc))
}

// Clients returns the addresses that may connect to the load balancer of a Service that RestrictsClients. A malformed range
// allows nobody, so the result may be empty.
func Clients(svc *corev1.Service) dualstack.Prefixes {
	listed := sourceRanges(svc)
	if len(listed) == 0 {
		return dualstack.PrivateRanges
	}
	ranges := dualstack.ValidPrefixes(listed...)
	for i, r := range ranges {
		ranges[i] = r.Masked()
	}
	// A cloud's internal network may have public addresses, which its users must be able to list.
	if isInternal(svc) && !ofOtherController(svc) {
		return ranges.Intersect(dualstack.PrivateRanges)
	}
	return ranges
}

// NodePortClients is like Clients, but for the node ports. Another controller's load balancer may forward its clients to those
// ports from its own address or from a private one, so these are allowed too.
func NodePortClients(svc *corev1.Service) dualstack.Prefixes {
	if !ofOtherController(svc) {
		return Clients(svc)
	}
	ranges := slices.Concat(Clients(svc), dualstack.PrivateRanges)
	for _, in := range svc.Status.LoadBalancer.Ingress {
		if ip, err := netip.ParseAddr(in.IP); err == nil {
			ranges = append(ranges, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	return ranges
}
