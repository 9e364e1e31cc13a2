package networkpolicy_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/testkit"
)

var seed = flag.Uint64("seed", 1, "of TestKernelAgreesWithANaiveModel")

// flow is a connection as the specification sees it.
type flow struct {
	from, to *host
	family   int
	protocol corev1.Protocol
	port     uint16
}

func selects(s *metav1.LabelSelector, set labels.Set) bool {
	selector, _ := metav1.LabelSelectorAsSelector(s)
	return s == nil || selector.Matches(set)
}

func (f flow) hasPort(p networkingv1.NetworkPolicyPort) bool {
	switch {
	case *p.Protocol != f.protocol || p.Port == nil:
		return *p.Protocol == f.protocol
	case p.Port.StrVal != "":
		return f.to.pod != nil && slices.Contains(f.to.pod.Spec.Containers[0].Ports,
			corev1.ContainerPort{Name: p.Port.StrVal, Protocol: f.protocol, ContainerPort: int32(f.port)})
	}
	return p.Port.IntVal <= int32(f.port) && int32(f.port) <= ptr.Deref(p.EndPort, p.Port.IntVal)
}

func (c *cluster) sideAllows(f flow, side networkingv1.PolicyType, subject, peer *host) bool {
	inBlock := func(cidr string) bool { return netip.MustParsePrefix(cidr).Contains(peer.addrs[f.family]) }
	isPeer := func(p networkingv1.NetworkPolicyPeer) bool {
		if p.IPBlock != nil {
			return inBlock(p.IPBlock.CIDR) && !slices.ContainsFunc(p.IPBlock.Except, inBlock)
		}
		return peer.pod != nil && selects(p.PodSelector, peer.pod.Labels) && selects(p.NamespaceSelector, c.namespaces[peer.pod.Namespace].Labels) &&
			(p.NamespaceSelector != nil || peer.pod.Namespace == subject.pod.Namespace)
	}
	matches := func(peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort) bool {
		return (len(peers) == 0 || slices.ContainsFunc(peers, isPeer)) && (len(ports) == 0 || slices.ContainsFunc(ports, f.hasPort))
	}
	isolated := false
	allowed := false
	for _, np := range c.policies {
		if subject.pod == nil || np.Namespace != subject.pod.Namespace || !selects(&np.Spec.PodSelector, subject.pod.Labels) || !slices.Contains(np.Spec.PolicyTypes, side) {
			continue
		}
		isolated = true
		for _, r := range np.Spec.Ingress {
			allowed = allowed || side == "Ingress" && matches(r.From, r.Ports)
		}
		for _, r := range np.Spec.Egress {
			allowed = allowed || side == "Egress" && matches(r.To, r.Ports)
		}
	}
	return allowed || !isolated
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func randomSpec(r *rand.Rand) string {
	list := func(item func() string) string {
		items := make([]string, r.IntN(4))
		for i := range items {
			items[i] = "{" + item() + "}"
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	selector := func(key string, values ...string) string {
		return pick(r, "{}", fmt.Sprintf("{matchLabels: {%s: %q}}", key, pick(r, values...)),
			fmt.Sprintf("{matchExpressions: [{key: %s, operator: NotIn, values: [%q]}]}", key, pick(r, values...)))
	}
	pods := func() string { return "podSelector: " + selector("pod", "a", "b", "c") }
	peer := func() string {
		namespaces := "namespaceSelector: " + selector("ns", "x", "y", "z")
		// No block has a node's address on the overlay without the node's own address.
		block := "ipBlock: {cidr: " + pick(r, "0.0.0.0/0", "0.0.0.0/0, except: [10.42.1.2/31, 10.42.1.3/32, 198.0.0.0/8]", "10.42.1.1/32",
			"10.42.1.2/31", "10.42.2.0/24, except: [10.42.2.0/31]", "192.0.2.0/24", "128.0.0.0/1, except: [192.0.2.1/32, 255.0.0.0/8]", `"::/0"`,
			`"::/0", except: ["fd00:42:0:2::/64"]`, `"2001:db8::/32", except: ["2001:db8::/64"]`, `"fd00:42:0:1::2/127"`, `"2001:db8::1/128"`) + "}"
		return pick(r, pods(), namespaces, pods()+", "+namespaces, block, block)
	}
	port := func() string {
		return fmt.Sprint("protocol: ", pick(r, tcp, tcp, udp, sctp),
			pick(r, "", ", port: 80", ", port: 81", ", port: 1, endPort: 80", ", port: 81, endPort: 65535", ", port: web", ", port: signal"))
	}
	rules := func(key string) string {
		return list(func() string { return key + ": " + list(peer) + ", ports: " + list(port) })
	}
	return pick(r, in, out, "policyTypes: [Ingress, Egress], ") + pods() + ", ingress: " + rules("from") + ", egress: " + rules("to")
}

func (c *cluster) randomProbe(r *rand.Rand) *probe {
	first := c.nodes[0].host
	hosts := append([]*host{c.outside, first}, c.pods...)
	f := flow{pick(r, hosts...), pick(r, hosts...), r.IntN(2), pick(r, tcp, tcp, udp, sctp), pick[uint16](r, 80, 81)}
	p := &probe{from: f.from, protocol: f.protocol, to: netip.AddrPortFrom(f.to.addrs[f.family], f.port)}
	servers := []*host{f.to}
	direct := true
	if s := r.IntN(18); len(c.backends[s]) > 0 && f.protocol != sctp {
		servers = c.backends[s]
		direct = false
		p.to = netip.AddrPortFrom(clusterIPs(s)[f.family], 1000+f.port)
		if f.from == c.outside || f.from.node != c.nodes[1] && r.IntN(3) == 0 {
			p.to = netip.AddrPortFrom(first.addrs[f.family], nodePort(s, f.port))
		}
	}
	if direct && (f.from == c.outside && f.to.node == c.nodes[1] || f.from.node == c.nodes[1] && f.to.pod == nil && f.protocol == sctp) {
		return c.randomProbe(r) // the path back differs, which a machine's rp_filter may refuse
	}
	for _, f.to = range servers {
		if f.from == f.to || direct && f.from == first && f.to.node == c.nodes[0] ||
			c.sideAllows(f, "Egress", f.from, f.to) && c.sideAllows(f, "Ingress", f.to, f.from) {
			p.want = append(p.want, f.to.name)
		}
	}
	return p
}

func (n *node) repair(t *testing.T) (restored bool) {
	t.Helper()
	testkit.Must(t, n.host.ns.Do(func() (err error) {
		restored, err = n.enforcer.Repair(&nftables.Conn{})
		return err
	}))
	return restored
}

func (c *cluster) changeAtRandom(t *testing.T, r *rand.Rand) {
	namespace := pick(r, "x", "y", "z")
	switch r.IntN(7) {
	case 0:
		c.setNamespace(namespace, map[string]string{"ns": pick(r, "x", "y", "z")})
	case 1:
		c.label(pick(r, c.pods...), map[string]string{"pod": pick(r, "a", "b", "c")})
	case 2:
		c.setService(r.IntN(9), []*host{pick(r, c.pods...), pick(r, c.pods...), pick(r, c.pods...)}[:r.IntN(4)]...)
	case 3:
		c.setPolicy(t, namespace, pick(r, "p", "q"), "")
	default:
		c.setPolicy(t, namespace, pick(r, "p", "q"), randomSpec(r))
	}
}

// TestKernelAgreesWithANaiveModel changes policies, labels and backends, and sends packets after each batch of changes.
func TestKernelAgreesWithANaiveModel(t *testing.T) {
	testkit.WithoutRace(t)
	testkit.Slow(t)
	c := newCluster(t)
	r := rand.New(rand.NewPCG(*seed, 0))
	c.setPolicy(t, "empty", "keeps-the-table", in)
	c.sync(t)
	size := func() int { return len(strings.Fields(c.nodes[0].host.ns.Shell(t, "nft list table inet holt-policy"))) }
	before := size()
	for step := range 60 {
		for range 1 + r.IntN(4) {
			c.changeAtRandom(t, r)
		}
		c.sync(t)
		probes := make([]*probe, 200)
		for i := range probes {
			probes[i] = c.randomProbe(r)
		}
		check(t, probes...)
		if step%10 == 0 && c.nodes[0].repair(t) {
			t.Fatalf("step %d: the kernel's table differs from the wanted table", step)
		}
	}
	for i, p := range c.pods {
		c.setService(i, p)
		c.setPolicy(t, p.pod.Namespace, "p", "")
		c.setPolicy(t, p.pod.Namespace, "q", "")
	}
	c.sync(t)
	if size() != before {
		t.Errorf("the table has %d words, and had %d with the same objects", size(), before)
	}
}
