package kinds_test

import (
	"strings"
	"testing"
)

// An empty want means that Holt acts on the manifest.
func TestWhatHoltIgnoresGetsAWarning(t *testing.T) {
	const (
		container = `containers: [{name: c, image: i}]`
		balancer  = `spec: {type: LoadBalancer, ports: [{port: 1}]}`
	)
	for _, tc := range []struct{ resource, annotation, manifest, want string }{
		{"pods", `kubernetes.io/egress-bandwidth: 1M`, `spec: {` + container + `}`, "[kubernetes.io/egress-bandwidth]: has no effect"},
		{"pods", "", `spec: {securityContext: {seLinuxOptions: {level: s0}}, ` + container + `}`, "spec.securityContext.seLinuxOptions: has no effect"},
		{"pods", "", `spec: {securityContext: {seLinuxOptions: {}}, ` + container + `}`, ""},
		{"podtemplates", "", `template: {spec: {containers: [{name: c, image: i, securityContext: {seLinuxOptions: {type: spc_t}}}]}}`,
			"template.spec.containers[0].securityContext.seLinuxOptions"},
		{"pods", "", `spec: {containers: [{name: c, image: i, volumeDevices: [{name: v, devicePath: /d}]}]}`, ""},
		{"services", `service.beta.kubernetes.io/aws-load-balancer-internal: "true"`, balancer, ""},
		{"services", `service.beta.kubernetes.io/aws-load-balancer-type: nlb`, balancer, "no effect on Holt's load balancer"},
		{"services", `kube-vip.io/loadbalancerIPs: 192.0.2.1`, balancer, "holt.dev/load-balancer-ips"},
		{"services", `kube-vip.io/loadbalancerIPs: 192.0.2.1`, `spec: {type: LoadBalancer, loadBalancerClass: a.example/b}`, ""},
		{"services", `service.beta.kubernetes.io/load-balancer-source-ranges: 192.0.2.0/24`, balancer, ""},
		{"services", `metallb.io/loadBalancerIPs: 192.0.2.1`, balancer, ""},
		{"services", `service.kubernetes.io/topology-mode: Auto`, balancer, "use spec.trafficDistribution"},
		{"persistentvolumes", "", `spec: {mountOptions: [noexec], hostPath: {path: /a}}`, "spec.mountOptions: Holt cannot apply"},
		{"persistentvolumes", "", `spec: {mountOptions: [hard], nfs: {server: s, path: /a}}`, ""},
	} {
		k := find(t, tc.resource)
		got := k.Warnings(create(t, k, `{metadata: {name: x, annotations: {`+tc.annotation+`}}, `+tc.manifest+`}`))
		if len(got) != min(len(tc.want), 1) || !strings.Contains(strings.Join(got, ""), tc.want) {
			t.Errorf("%s %s\ngot %q, want %q", tc.annotation, tc.manifest, got, tc.want)
		}
	}
}
