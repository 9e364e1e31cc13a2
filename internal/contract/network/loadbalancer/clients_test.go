package loadbalancer

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

func TestWhoMayConnect(t *testing.T) {
	const (
		private  = "10.1.1.1"
		office   = "192.0.2.1"
		balancer = "203.0.113.7"
		aws      = "service.beta.kubernetes.io/aws-load-balancer-"
	)
	allowed := func(ranges dualstack.Prefixes) string {
		isDropped := func(client string) bool { return !ranges.Contains(netip.MustParseAddr(client)) }
		return strings.Join(slices.DeleteFunc([]string{private, office, balancer}, isDropped), " ")
	}
	for name, c := range map[string]struct {
		annotation, ranges string
		otherController    bool
		address, nodePort  string
		everyoneMayConnect bool
	}{
		"nothing":                 {everyoneMayConnect: true},
		"not internal":            {annotation: aws + "internal=false", everyoneMayConnect: true},
		"another scheme":          {annotation: aws + "scheme=internet-facing", everyoneMayConnect: true},
		"ranges":                  {ranges: "192.0.2.0/24", address: office, nodePort: office},
		"ranges in an annotation": {annotation: corev1.AnnotationLoadBalancerSourceRangesKey + "=192.0.2.0/24", address: office, nodePort: office},
		"a malformed range":       {ranges: "office"},
		"internal":                {annotation: aws + "scheme=internal", address: private, nodePort: private},
		"internal with ranges":    {annotation: aws + "internal=0.0.0.0/0", ranges: "0.0.0.0/0", address: private, nodePort: private},
		"another controller": {annotation: aws + "internal=true", ranges: "192.0.2.0/24", otherController: true,
			address: office, nodePort: private + " " + office + " " + balancer},
	} {
		svc := &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, LoadBalancerSourceRanges: strings.Fields(c.ranges)}}
		key, value, _ := strings.Cut(c.annotation, "=")
		svc.Annotations = map[string]string{key: value}
		if c.otherController {
			svc.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: balancer}}
		}
		if RestrictsClients(svc) == c.everyoneMayConnect {
			t.Errorf("%s: RestrictsClients is %v", name, c.everyoneMayConnect)
		}
		if c.everyoneMayConnect {
			continue
		}
		if got := allowed(Clients(svc)); got != c.address {
			t.Errorf("%s: the address admits %q, want %q", name, got, c.address)
		}
		if got := allowed(NodePortClients(svc)); got != c.nodePort {
			t.Errorf("%s: the node port admits %q, want %q", name, got, c.nodePort)
		}
		svc.Spec.Type = corev1.ServiceTypeNodePort
		if !RestrictsClients(svc) {
			t.Errorf("%s: the type NodePort opens the node port", name)
		}
	}
}
