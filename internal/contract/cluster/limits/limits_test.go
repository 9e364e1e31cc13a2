package limits_test

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/testkit"
)

func TestWhatCounts(t *testing.T) {
	for _, c := range []struct {
		resource string
		obj      any
		manifest string
		want     map[string]int64
	}{
		{"services", &corev1.Service{}, `spec: {type: LoadBalancer, externalIPs: [a, b], healthCheckNodePort: 1,
  loadBalancerSourceRanges: [a, b], ports: [{nodePort: 2}, {protocol: SCTP}]}`,
			map[string]int64{"services": 1, "service-ports": 6, "sctp-ports": 3, "node-ports": 2, "load-balancers": 1,
				"source-ranges": 12}},
		{"services", &corev1.Service{}, `{spec: {ports: [{}]},
  metadata: {annotations: {service.beta.kubernetes.io/load-balancer-source-ranges: "10.0.0.0/8,::/0"}}}`,
			map[string]int64{"services": 1, "service-ports": 1, "source-ranges": 2}},
		{"pods", &corev1.Pod{}, `{status: {phase: Pending}, spec: {volumes: [{}, {projected: {sources: [{}, {}, {}]}}],
  initContainers: [{volumeMounts: [{}]}], ephemeralContainers: [{volumeMounts: [{}]}],
  containers: [{ports: [{protocol: SCTP}, {protocol: SCTP, hostPort: 1}, {hostPort: 1}]}]}}`,
			map[string]int64{"pending-pods": 1, "containers-per-pod": 3, "volumes-per-pod": 4, "mounts-per-pod": 2, "ports-per-pod": 3,
				"sctp-ports-per-pod": 1}},
		{"endpointslices.discovery.k8s.io", &discoveryv1.EndpointSlice{}, `{ports: [{}, {}], endpoints: [{}, {}, {}]}`,
			map[string]int64{"endpoints": 6}},
		{"pods", &corev1.Pod{}, `status: {phase: Running}`, map[string]int64{}},
		{"networkpolicies.networking.k8s.io", &networkingv1.NetworkPolicy{}, `spec: {
  ingress: [{ports: [{port: web}, {port: 1, endPort: 9}, {}], from: [{podSelector: {}}, {ipBlock: {except: [a, b]}}]}],
  egress: [{to: [{namespaceSelector: {matchLabels: {a: b}, matchExpressions: [{values: [a, b]}, {}]}}]}]}`,
			map[string]int64{"policy-terms": 1 + 8 + 5, "policy-ranges": 5}},
	} {
		testkit.Must(t, yaml.UnmarshalStrict([]byte(c.manifest), c.obj))
		got := map[string]int64{}
		for _, l := range limits.Counting(c.resource) {
			if n := l.Count(c.obj); n > 0 {
				got[l.Name] = n
			}
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s\ngot  %v\nwant %v", c.manifest, got, c.want)
		}
	}
}
