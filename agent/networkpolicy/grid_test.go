package networkpolicy_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

const (
	in  = "policyTypes: [Ingress], "
	out = "policyTypes: [Egress], "
	ofA = "podSelector: {matchLabels: {pod: a}}, "
)

// TestGrid tries all pairs of nine pods, directly and through Services, in both families. The policies are in x.
// A cell is named like "ya>xb TCP80". It is dropped if it matches isolated and does not match except.
func TestGrid(t *testing.T) {
	c := newCluster(t)
	for _, k := range []struct{ name, first, second, isolated, except string }{
		{"deny ingress", in, "", ">x", "^$"},
		{"deny egress", out, "", "^x", "^$"},
		{"allow all beside deny", in, in + ofA + "ingress: [{}]", ">x", ">xa"},
		{"pod selector", in + ofA + "ingress: [{from: [{podSelector: {matchLabels: {pod: b}}}]}]", "", ">xa", "^xb"},
		{"namespace selector", in + "ingress: [{from: [{namespaceSelector: {matchExpressions: [{key: ns, operator: NotIn, values: [x, z]}]}}]}]", "", ">x", "^y"},
		{"both selectors", out + "egress: [{to: [{" + ofA + "namespaceSelector: {matchLabels: {ns: z}}}]}]", "", "^x", ">za"},
		{"either selector", in + "ingress: [{from: [{" + ofA + "}, {namespaceSelector: {matchLabels: {ns: z}}}]}]", "", ">x", "^xa|^z"},
		{"no policy", "", "", "^$", "^$"},
		{"blocks", out + `egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.42.1.0/24]}}, {ipBlock: {cidr: "::/0", except: ["fd00:42:0:1::/64"]}}]}]`,
			"", "^x", ">(xb|ya|yc|zb)"},
		{"ports", in + "ingress: [{ports: [{port: 81}, {protocol: UDP}]}]", "", ">x", "TCP81|UDP"},
		{"port ranges", out + "egress: [{ports: [{port: 70, endPort: 80}, {protocol: SCTP, port: 80, endPort: 90}]}]", "", "^x", "TCP80|SCTP"},
		{"named ingress ports", in + "ingress: [{ports: [{port: web}, {port: signal, protocol: SCTP}]}]", "", ">x", "[ac] TCP80|b TCP81|SCTP"},
		{"named egress ports", out + "egress: [{ports: [{port: web}, {port: signal}, {port: web, protocol: UDP}]}]", "", "^x", "[ac] TCP80|b TCP81"},
		{"both sides must agree", out + ofA + "egress: [{ports: [{port: 80}]}]", in + "ingress: [{ports: [{port: 81}]}]", "^xa|>x", "^xa>[yz]. TCP80|^(x[bc]|[yz].)>x. TCP81"},
	} {
		t.Log(k.name)
		c.setPolicy(t, "x", "first", k.first)
		c.setPolicy(t, "x", "second", k.second)
		c.sync(t)
		isolated := regexp.MustCompile(k.isolated)
		except := regexp.MustCompile(k.except)
		var probes []*probe
		for cell := range 81 {
			from := c.pods[cell/9]
			to := c.pods[cell%9]
			for i, protocol := range []corev1.Protocol{tcp, tcp, udp, sctp} {
				port := []uint16{81, 80, 80, 80}[i]
				want := []string{to.name}
				if name := fmt.Sprintf("%s>%s %s%d", from.name, to.name, protocol, port); from != to && isolated.MatchString(name) && !except.MatchString(name) {
					want = nil
				}
				for family, addr := range to.addrs {
					probes = append(probes, &probe{from: from, protocol: protocol, to: netip.AddrPortFrom(addr, port), want: want})
					if protocol != sctp {
						probes = append(probes, &probe{from: from, protocol: protocol, to: netip.AddrPortFrom(clusterIPs(cell % 9)[family], 1000+port), want: want})
					}
				}
			}
		}
		check(t, probes...)
	}
}
