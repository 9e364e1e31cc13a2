package networkpolicy_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/podpeer"
)

// connects checks TCP in both families.
func connects(t *testing.T, from *host, to []netip.Addr, port uint16, want ...string) {
	t.Helper()
	for _, addr := range to {
		check(t, &probe{from: from, protocol: tcp, to: netip.AddrPortFrom(addr, port), want: want})
	}
}

func (c *cluster) apply(t *testing.T, spec string) {
	t.Helper()
	c.setPolicy(t, "x", "p", spec)
	c.sync(t)
}

func (c *cluster) addHostPort(p *host, protocol corev1.Protocol, port int32) {
	pod := p.pod.DeepCopy()
	pod.Spec.Containers[0].Ports = []corev1.ContainerPort{{Protocol: protocol, ContainerPort: 80, HostPort: port}}
	p.node.proxy.UpdateHostPorts([]*corev1.Pod{pod}, p.node.net.Addresses())
}

func TestUsualRulesForDNS(t *testing.T) {
	c := newCluster(t)
	c.addHostPort(c.pods[4], udp, 53)
	c.setPolicy(t, "kube-system", "deny", in)
	const system = "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}"
	for rule, want := range map[string][]string{
		"ports: [{port: 53, protocol: UDP}]":                                             {"dns"},
		"to: [{" + system + "}], ports: [{port: dns, protocol: UDP}]":                    {"dns"},
		"to: [{namespaceSelector: {}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]": {"dns"},
		"to: [{ipBlock: {cidr: 10.43.0.10/32}}]":                                         {"dns"},
		"to: [{" + ofA + system + "}]":                                                   nil,
		"ports: [{port: 53}, {port: 80, protocol: UDP}]":                                 nil,
	} {
		t.Log(rule)
		c.apply(t, out+"egress: [{"+rule+"}]")
		check(t, &probe{from: c.pods[0], protocol: udp, to: dnsAddr, want: want})
	}
}

func TestNodeIsNoWayRound(t *testing.T) {
	c := newCluster(t)
	xa := c.pods[0]
	ya := c.pods[3]
	yb := c.pods[4]
	first := c.nodes[0].host
	c.addHostPort(xa, tcp, 8000)
	balancer := addrs("203.0.113.1 2001:db8:2::1")
	e := c.setService(0, xa)
	e.Service = e.Service.DeepCopy()
	e.Service.Spec.Type = corev1.ServiceTypeLoadBalancer
	e.Service.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: balancer[0].String()}, {IP: balancer[1].String()}}
	for _, n := range c.nodes {
		n.proxy.Update([]servicefeed.Entry{e})
	}
	for spec, want := range map[string][]string{in: nil, in + `ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: "::/0"}}]}]`: {"xa"}} {
		c.apply(t, spec)
		for _, from := range []*host{c.outside, ya, yb, c.nodes[1].host} {
			connects(t, from, balancer, 1080, want...)
		}
		for _, from := range []*host{c.outside, ya, yb, first, c.nodes[1].host} {
			connects(t, from, first.addrs, 8000, want...)
			connects(t, from, first.addrs, nodePort(0, 80), want...)
			connects(t, from, c.nodes[1].host.addrs, nodePort(0, 80), want...)
		}
		connects(t, first, xa.addrs, 80, "xa") // a probe
		connects(t, xa, first.addrs, 8000, "xa")
	}
	// The node's own socket comes before the host port, and is no backend of it.
	c.addHostPort(yb, tcp, 81)
	c.apply(t, out+"egress: [{to: [{namespaceSelector: {}}]}]")
	connects(t, xa, first.addrs, 81)
}

func TestPodsCannotSendToTheOverlay(t *testing.T) {
	c := newCluster(t)
	c.apply(t, in)
	for _, n := range c.nodes { // without a listener, a datagram that arrives is refused
		n.host.ns.Shell(t, "ip link del vx-holt")
	}
	for _, addr := range addrs("192.0.2.1 192.0.2.2 198.51.100.1 2001:db8::1 2001:db8::2") {
		check(t, &probe{from: c.pods[4], protocol: udp, to: netip.AddrPortFrom(addr, 4789)})
	}
}

func TestSitesAreAdmittedAlikeOnAllNodes(t *testing.T) {
	c := newCluster(t)
	const sites = `{namespaceSelector: {matchLabels: {holt.dev/sites: "true"}}}`
	xa := c.pods[0]
	for peers, want := range map[string][]string{
		"": {"xa"}, sites: {"xa"}, `{ipBlock: {cidr: 192.0.2.0/24}}, {ipBlock: {cidr: "2001:db8::/64"}}`: {"xa"}, "{namespaceSelector: {}}": nil,
	} {
		c.apply(t, in+"ingress: [{from: ["+peers+"]}]")
		for i := range 4 {
			if got := c.nodes[i/2].enforcer.PermitsSite(netip.AddrPortFrom(xa.addrs[i%2], 80)); got != (want != nil) {
				t.Errorf("from %s: node %d says %v", peers, i/2, got)
			}
		}
		connects(t, c.nodes[1].host, xa.addrs, 80, want...)
		if peers == sites {
			connects(t, c.pods[3], c.nodes[0].host.addrs, nodePort(0, 80))
		}
	}
}

func TestRulesOutliveTheAgentAndAreRepaired(t *testing.T) {
	c := newCluster(t)
	xa := c.pods[0]
	xb := c.pods[1]
	yb := c.pods[4]
	n := c.nodes[0]
	isolated := func() {
		t.Helper()
		connects(t, xb, xa.addrs, 80, "xa")
		connects(t, yb, xa.addrs, 80)
	}
	c.apply(t, in+"ingress: [{from: [{podSelector: {}}]}]")
	n.proxy.Close()
	n.enforcer = c.newEnforcer(t, n)
	if err := n.enforcer.Sync(); !errors.Is(err, networkpolicy.ErrIncomplete) || n.enforcer.PermitsSite(netip.AddrPortFrom(xa.addrs[0], 80)) {
		t.Errorf("before the policies are known: %v", err)
	}
	isolated()
	n.enforcer.SetPolicy(nil, c.policies["xp"])
	n.enforcer.PoliciesListed()
	c.sync(t)
	<-n.enforcer.Ready()
	isolated()
	for _, fault := range []string{"delete table %s", "flush table %s", "flush map %s ingress_pods", "add table %s { flags dormant; }"} {
		n.host.ns.Shell(t, "nft '"+fmt.Sprintf(fault, "inet holt-policy")+"'")
		if !n.repair(t) || n.repair(t) {
			t.Errorf("%s: want one repair", fault)
		}
		isolated()
	}
	c.apply(t, "")
	if n.watching || strings.Contains(n.host.ns.Shell(t, "nft list tables"), networkpolicy.TableName) {
		t.Error("the watch or the table has outlived the last policy")
	}
}

// TestConnectionsStayWithTheirPod gives the address and the sockets of an admitted pod to a stranger.
func TestConnectionsStayWithTheirPod(t *testing.T) {
	c := newCluster(t)
	xc := c.pods[2]
	c.apply(t, in+"ingress: [{from: [{podSelector: {}}]}]")
	flows := []*probe{{to: netip.AddrPortFrom(c.pods[0].addrs[0], 80)}, {to: netip.AddrPortFrom(c.pods[1].addrs[1], 80)}}
	await := func(want bool) {
		t.Helper()
		for _, p := range flows {
			start := time.Now()
			for got := !want; got != want; _, got = p.result() {
				if time.Since(start) > time.Minute {
					t.Fatalf("%s: answered is still %v", p, got)
				}
				_, _ = unix.Write(p.fd, p.packet)
				<-time.After(20 * time.Millisecond)
			}
		}
	}
	for _, p := range flows {
		p.from = xc
		p.protocol = udp
		p.send(t)
		defer unix.Close(p.fd)
	}
	await(true)
	c.apply(t, in+"ingress: [{from: [{podSelector: {matchLabels: {pod: c}}}], ports: [{port: 80}]}]")
	for range 3 {
		await(true)
	}
	// The API still shows the former pod with the address.
	xc.pod.UID = "stranger"
	xc.pod.Name = "stranger"
	xc.pod.CreationTimestamp = metav1.Now()
	c.label(xc, nil)
	c.sync(t)
	connects(t, xc, c.pods[0].addrs, 80)
	connects(t, xc, c.pods[1].addrs, 80)
	if strings.Contains(xc.node.host.ns.Shell(t, "nft list table inet holt-policy"), network.LinkName("xc")) {
		t.Error("the table still names the former pod's link")
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		c.nodes[1].enforcer.Run(ctx)
		close(ended)
	}()
	defer func() {
		cancel()
		<-ended
	}()
	await(false)

	// The other node tracks a reply that comes after the deletion as a new connection, which the stranger must not keep.
	c.pods[1].replyAgain(t, flows[1])
	await(false)
}

func TestLargeSetsChangeByElements(t *testing.T) {
	c := newCluster(t)
	n := c.nodes[0]
	blocks := ""
	peers := make([]*podpeer.Peer, 5000)
	for i := range peers {
		peers[i] = &podpeer.Peer{ObjectMeta: metav1.ObjectMeta{Namespace: "x", Name: fmt.Sprint(i)}, Addrs: addrs("fd00:42:0:9::%x", i)}
		n.enforcer.SetPeer(nil, peers[i])
		n.enforcer.SetDestination(unix.IPPROTO_TCP, netip.AddrPortFrom(addrs("fd00:43::%x", i)[0], 9), []netip.AddrPort{netip.AddrPortFrom(peers[i].Addrs[0], 9)})
		if i < 1000 {
			blocks += fmt.Sprintf(`, {ipBlock: {cidr: "2001:db8:1::%x/128"}}`, 2*i+1)
		}
	}
	c.apply(t, in+"ingress: [{from: [{podSelector: {}}"+blocks+"]}]")
	connects(t, c.outside, c.pods[0].addrs[1:], 80, "xa")
	const rules = "nft --handle --terse --stateless list table inet holt-policy"
	before := n.host.ns.Shell(t, rules)
	if strings.Contains(before, "unchecked") {
		t.Error("the gate has counted one chain for each of its destinations")
	}
	for _, p := range peers[1:] {
		n.enforcer.SetPeer(p, nil)
	}
	c.sync(t)
	if n.host.ns.Shell(t, rules) != before {
		t.Error("pods of other nodes have changed the rules")
	}
	if n := strings.Count(n.host.ns.Shell(t, "nft list table inet holt-policy"), "fd00:42:0:9::"); n != 1 {
		t.Errorf("%d of the pods are left, want 1", n)
	}
}

func TestInheritedTableLeavesOtherPodsOpen(t *testing.T) {
	c := newCluster(t)
	xa := c.pods[0]
	yb := c.pods[4]
	za := c.pods[6]
	c.setPolicy(t, "z", "p", out)
	c.apply(t, in)
	e := c.newEnforcer(t, c.nodes[0])
	if err := e.Sync(); !errors.Is(err, networkpolicy.ErrIncomplete) {
		t.Fatal(err)
	}
	for pair, want := range map[[2]*host]bool{
		{c.outside, yb}: true, {xa, za}: true, {c.outside, xa}: false, {za, yb}: false, {yb, c.pods[3]}: false,
	} {
		for i, from := range pair[0].addrs {
			if got := e.Permits(from, unix.IPPROTO_TCP, netip.AddrPortFrom(pair[1].addrs[i], 80)); got != want {
				t.Errorf("%s to %s: permitted is %t", pair[0].name, pair[1].name, got)
			}
		}
	}
}
