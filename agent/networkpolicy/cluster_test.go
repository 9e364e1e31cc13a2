package networkpolicy_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/nftables"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/agent/dns"
	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

var (
	dnsAddr = netip.MustParseAddrPort("10.43.0.10:53")
	quiet   = slog.New(slog.DiscardHandler)
)

func prefixes(format string, args ...any) (out dualstack.Prefixes) {
	for word := range strings.FieldsSeq(fmt.Sprintf(format, args...)) {
		out = append(out, netip.MustParsePrefix(word))
	}
	return out
}

func addrs(format string, args ...any) (out dualstack.Addrs) {
	for word := range strings.FieldsSeq(fmt.Sprintf(format, args...)) {
		out = append(out, netip.MustParseAddr(word))
	}
	return out
}

type node struct {
	host     *host
	object   *corev1.Node
	net      *network.Network
	proxy    *proxy.Proxy
	enforcer *networkpolicy.Enforcer
	watching bool
	refusal  atomic.Pointer[error] // of the kernel
	stall    func()                // runs before each transaction, unless nil
}

// cluster has two dual-stack nodes, a machine outside, and the pods a, b and c in each of the namespaces x, y and z.
// The pods alternate between the nodes. Service i leads to pod i at first.
type cluster struct {
	nodes      [2]*node
	outside    *host
	pods       []*host
	namespaces map[string]*corev1.Namespace
	policies   map[string]*networkingv1.NetworkPolicy
	backends   map[int][]*host
}

func cable(t *testing.T, name string, a *nstest.NS, aAddrs dualstack.Prefixes, b *nstest.NS, bAddrs dualstack.Prefixes) {
	nstest.Join(t, a, name, aAddrs[0], b, name, bAddrs[0])
	a.Address(t, name, aAddrs[1])
	b.Address(t, name, bAddrs[1])
	b.DefaultVia(t, aAddrs[0].Addr())
	b.DefaultVia(t, aAddrs[1].Addr())
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{namespaces: map[string]*corev1.Namespace{}, policies: map[string]*networkingv1.NetworkPolicy{}, backends: map[int][]*host{}}
	first := nstest.New(t)
	second := nstest.New(t)
	outside := nstest.New(t)
	cable(t, "up0", first, prefixes("192.0.2.1/24 2001:db8::1/64"), second, prefixes("192.0.2.2/24 2001:db8::2/64"))
	cable(t, "wan0", first, prefixes("198.51.100.1/24 2001:db8:1::1/64"), outside, prefixes("198.51.100.99/24 2001:db8:1::99/64"))
	c.outside = newHost(t, "outside", outside, addrs("198.51.100.99 2001:db8:1::99"))
	var peers []network.Peer
	for i, ns := range []*nstest.NS{first, second} {
		p := network.Peer{Node: fmt.Sprint("node", i+1), NodeIPs: addrs("192.0.2.%d 2001:db8::%[1]d", i+1),
			PodCIDRs: prefixes("10.42.%d.0/24 fd00:42:0:%[1]d::/64", i+1), Overlay: network.OverlayAlways}
		object := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: p.Node}, Spec: corev1.NodeSpec{PodCIDRs: dualstack.Prefixes(p.PodCIDRs).Strings()}}
		object.Annotations = map[string]string{proxy.TunnelAnnotation: "true"}
		ns.Shell(t, "echo 62768 65535 > /proc/sys/net/ipv4/ip_local_port_range") // above the ports of probes
		for _, ip := range p.NodeIPs {
			object.Status.Addresses = append(object.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ip.String()})
		}
		c.nodes[i] = &node{host: newHost(t, p.Node, ns, p.NodeIPs), object: object}
		peers = append(peers, p)
	}
	for _, n := range c.nodes {
		c.start(t, n)
		n.enforcer.PoliciesListed()
		testkit.Must(t, n.net.SetPeers(peers))
	}
	c.setNamespace("kube-system", map[string]string{corev1.LabelMetadataName: "kube-system"})
	for i := range 9 {
		namespace := "xyz"[i/3:][:1]
		name := "abc"[i%3:][:1]
		c.setNamespace(namespace, map[string]string{"ns": namespace})
		c.addPod(t, c.nodes[i%2], namespace, name)
		c.setService(i, c.pods[i])
	}
	return c
}

func (c *cluster) start(t *testing.T, n *node) {
	pods := prefixes("10.42.0.0/16 fd00:42::/56")
	services := prefixes("10.43.0.0/16 fd00:43::/112")
	subnets := dualstack.PodSubnets(n.object)
	testkit.Must(t, n.host.ns.Do(func() (err error) {
		n.net, err = network.Setup(t.Context(), network.Config{Node: n.host.name, NodeIPs: n.host.addrs, PodCIDRs: subnets,
			ClusterCIDRs: pods, ServiceCIDRs: services, StateDir: t.TempDir(), Overlay: network.OverlayAlways}, quiet)
		return err
	}))
	t.Cleanup(n.net.Close)
	n.enforcer = c.newEnforcer(t, n)
	var err error
	n.proxy, err = proxy.Start(proxy.Config{Node: n.host.name, NodeIPs: n.host.addrs, PodCIDRs: subnets, PodRanges: n.net.PodRanges,
		ServiceRanges: n.net.ServiceRanges, Secrets: [][]byte{[]byte("secret")},
		Interceptor: n.net, Holder: n.net, Enter: n.host.ns.Do, Loops: 1, MaxConns: 1 << 16,
		Nodes: func() []*corev1.Node { return []*corev1.Node{c.nodes[0].object, c.nodes[1].object} },
		DNS:   dns.New(dns.Config{Domain: "cluster.local"}, quiet), DNSAddr: dnsAddr,
		Permits: n.enforcer.Permits, Changed: n.enforcer.SetDestination}, quiet)
	testkit.Must(t, err)
	t.Cleanup(n.proxy.Close)
}

func (c *cluster) newEnforcer(t *testing.T, n *node) *networkpolicy.Enforcer {
	e, err := networkpolicy.New(networkpolicy.Config{NodeIPs: n.host.addrs, PodCIDRs: dualstack.PodSubnets(n.object), DNS: dnsAddr.Addr(),
		ProxyMark: network.LocalMark, Enter: n.host.ns.Do,
		Transact: func(build func(*nftables.Conn) error) error {
			if n.stall != nil {
				n.stall()
			}
			if refusal := n.refusal.Load(); refusal != nil {
				return *refusal
			}
			return n.net.Transact(build)
		},
		LocalPods: func() map[string]networkpolicy.LocalPod {
			local := map[string]networkpolicy.LocalPod{}
			for _, p := range c.pods {
				if p.node == n {
					local[network.LinkName(string(p.pod.UID))] = networkpolicy.LocalPod{Addrs: p.addrs, Pod: p.pod}
				}
			}
			return local
		},
		WatchPeers: func(e *networkpolicy.Enforcer) func() {
			for _, ns := range c.namespaces {
				e.SetNamespace(nil, ns)
			}
			for _, p := range c.pods {
				e.SetPeer(nil, podpeer.Of(p.pod))
			}
			e.PeersListed()
			n.watching = true
			return func() { n.watching = false }
		}}, slog.New(slog.NewTextHandler(t.Output(), nil)))
	testkit.Must(t, err)
	for _, other := range c.nodes {
		e.SetNode(nil, other.object)
	}
	return e
}

func (c *cluster) sync(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		err := n.enforcer.Sync()
		if errors.Is(err, networkpolicy.ErrIncomplete) { // the first policy has started the watch of peers
			err = n.enforcer.Sync()
		}
		testkit.Must(t, err)
	}
}

func (c *cluster) setNamespace(name string, labels map[string]string) {
	c.namespaces[name] = &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}}
	for _, n := range c.nodes {
		n.enforcer.SetNamespace(nil, c.namespaces[name])
	}
}

// addPod names TCP port 80 "web", but port 81 in the pods named b. Port 80 of SCTP is "signal".
func (c *cluster) addPod(t *testing.T, n *node, namespace, name string) {
	ns := nstest.New(t)
	web := int32(80)
	if name == "b" {
		web = 81
	}
	leased, err := n.net.Attach(t.Context(), namespace+name, ns.Path())
	testkit.Must(t, err)
	p := newHost(t, namespace+name, ns, leased)
	p.node = n
	p.pod = &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(p.name)},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Ports: []corev1.ContainerPort{
			{Name: "web", Protocol: corev1.ProtocolTCP, ContainerPort: web}, {Name: "signal", Protocol: corev1.ProtocolSCTP, ContainerPort: 80},
		}}}},
		Status: corev1.PodStatus{PodIPs: []corev1.PodIP{{IP: leased[0].String()}, {IP: leased[1].String()}}},
	}
	c.pods = append(c.pods, p)
	c.label(p, map[string]string{"pod": name})
}

func (c *cluster) label(p *host, labels map[string]string) {
	p.pod.Labels = labels
	for _, n := range c.nodes {
		n.enforcer.SetPeer(nil, podpeer.Of(p.pod))
		n.enforcer.PodsChanged()
	}
}

// setPolicy deletes the policy if the spec is empty.
func (c *cluster) setPolicy(t *testing.T, namespace, name, spec string) {
	t.Helper()
	np := &networkingv1.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	testkit.Must(t, yaml.UnmarshalStrict([]byte("{"+spec+"}"), &np.Spec))
	c.policies[namespace+name] = np
	if spec == "" {
		delete(c.policies, namespace+name)
	}
	for _, n := range c.nodes {
		n.enforcer.SetPolicy(np, c.policies[namespace+name])
	}
}

func clusterIPs(service int) dualstack.Addrs { return addrs("10.43.1.%d fd00:43::1%[1]d", service) }

func nodePort(service int, port uint16) uint16 { return 30000 + 100*uint16(service) + port }

// setService maps the ports 1080 and 1081 to 80 and 81, for TCP and UDP.
func (c *cluster) setService(i int, backends ...*host) servicefeed.Entry {
	c.backends[i] = backends
	meta := metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("s", i)}
	ips := clusterIPs(i).Strings()
	e := servicefeed.Entry{Name: types.NamespacedName{Namespace: meta.Namespace, Name: meta.Name}, Service: &corev1.Service{
		ObjectMeta: meta, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, ClusterIP: ips[0], ClusterIPs: ips}}}
	var ports []discoveryv1.EndpointPort
	for _, protocol := range []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP} {
		for _, number := range []int32{80, 81} {
			name := fmt.Sprint(protocol, number)
			ports = append(ports, discoveryv1.EndpointPort{Name: &name, Protocol: &protocol, Port: &number})
			e.Service.Spec.Ports = append(e.Service.Spec.Ports,
				corev1.ServicePort{Name: name, Protocol: protocol, Port: 1000 + number, NodePort: int32(nodePort(i, uint16(number)))})
		}
	}
	for family, kind := range []discoveryv1.AddressType{discoveryv1.AddressTypeIPv4, discoveryv1.AddressTypeIPv6} {
		slice := &discoveryv1.EndpointSlice{ObjectMeta: meta, AddressType: kind, Ports: ports}
		for _, b := range backends {
			slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{b.addrs[family].String()}, NodeName: &b.node.host.name})
		}
		e.Slices = append(e.Slices, slice)
	}
	for _, n := range c.nodes {
		n.proxy.Update([]servicefeed.Entry{e})
	}
	return e
}
