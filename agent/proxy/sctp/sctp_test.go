package sctp_test

import (
	"encoding/binary"
	"hash/crc32"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/proxy/sctp"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

const backendPort = 5000

// host speaks the first two packets of SCTP on a raw socket, so the kernel needs no SCTP sockets.
type host struct {
	ip   netip.Addr
	conn net.PacketConn
}

func newHost(t *testing.T, ns *nstest.NS, ip netip.Addr) host {
	// A kernel with SCTP sockets would abort the association.
	ns.Shell(t, "nft 'table inet test { chain out { type filter hook output priority -400; meta l4proto sctp @th,96,8 6 drop; }; }'")
	h := host{ip: ip}
	testkit.Must(t, ns.Do(func() (err error) {
		h.conn, err = net.ListenPacket("ip"+string(dualstack.Family(ip)[3:])+":132", "")
		return err
	}))
	t.Cleanup(func() { _ = h.conn.Close() })
	return h
}

const (
	initChunk    = 1
	initAckChunk = 2
)

// send uses id as the verification tag of both directions.
func (h host) send(chunk, id byte, from uint16, to netip.AddrPort) {
	p := []byte{7: id * (chunk - initChunk), 12: chunk, 15: 20, 19: id, 21: 1, 25: 1, 27: 1, 31: 1}
	binary.BigEndian.PutUint16(p, from)
	binary.BigEndian.PutUint16(p[2:], to.Port())
	binary.LittleEndian.PutUint32(p[8:], crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)))
	_, _ = h.conn.WriteTo(p, &net.IPAddr{IP: to.Addr().AsSlice()}) // the caller tries again
}

// receive returns the sender, or the zero value after a while.
func (h host) receive(chunk, id byte) netip.AddrPort {
	_ = h.conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	for p := make([]byte, 128); ; {
		_, from, err := h.conn.ReadFrom(p)
		if err != nil {
			return netip.AddrPort{}
		}
		if p[12] == chunk && p[19] == id {
			return netip.AddrPortFrom(netip.MustParseAddr(from.String()), binary.BigEndian.Uint16(p))
		}
	}
}

// associate returns the client's address as the backend sees it, if the answer comes back from the dialled destination.
func associate(id byte, tries int, client host, to netip.AddrPort, backend host) netip.Addr {
	for range tries {
		client.send(initChunk, id, 40000+uint16(id), to)
		if from := backend.receive(initChunk, id); from.IsValid() {
			backend.send(initAckChunk, id, backendPort, from)
			if client.receive(initAckChunk, id) == to {
				return from.Addr()
			}
		}
	}
	return netip.Addr{}
}

func TestIPv4(t *testing.T) { testFamily(t, "192.0.2.1/24", "10.42.0.0/24", "10.43.0.0/16") }

func TestIPv6(t *testing.T) { testFamily(t, "2001:db8::1/64", "fd00:42::/64", "fd00:43::/112") }

func testFamily(t *testing.T, nodeAddress, podRange, serviceRange string) {
	lan := netip.MustParsePrefix(nodeAddress)
	pods := dualstack.Prefixes{netip.MustParsePrefix(podRange)}
	services := netip.MustParsePrefix(serviceRange)
	nodeNS := nstest.New(t)
	outsideNS := nstest.New(t)
	node := newHost(t, nodeNS, lan.Addr())
	outside := newHost(t, outsideNS, lan.Addr().Next())
	nstest.Join(t, nodeNS, "eth0", lan, outsideNS, "eth0", netip.PrefixFrom(outside.ip, lan.Bits()))
	var n *network.Network
	testkit.Must(t, nodeNS.Do(func() (err error) {
		n, err = network.Setup(t.Context(), network.Config{Node: "n", NodeIPs: dualstack.Addrs{node.ip}, PodCIDRs: pods, ClusterCIDRs: pods,
			ServiceCIDRs: dualstack.Prefixes{services}, StateDir: t.TempDir()}, slog.New(slog.DiscardHandler))
		return err
	}))
	defer n.Close()
	pod := func(uid string) host {
		ns := nstest.New(t)
		ips, err := n.Attach(t.Context(), uid, ns.Path())
		testkit.Must(t, err)
		return newHost(t, ns, ips[0])
	}
	client := pod("client")
	server := pod("server")
	clusterIP := netip.AddrPortFrom(services.Addr().Next(), 80)
	nodePort := netip.AddrPortFrom(node.ip, 30080)
	balancer := netip.AddrPortFrom(outside.ip.Next(), 80)
	outsideNS.Shell(t, "ip route add "+balancer.Addr().String()+" via "+node.ip.String())
	testkit.Must(t, n.Reserve([]netip.Addr{balancer.Addr()}, nil))
	s := &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, ClusterIP: clusterIP.Addr().String(), LoadBalancerSourceRanges: []string{nodeAddress},
		Ports: []corev1.ServicePort{{Protocol: corev1.ProtocolSCTP, Port: 80, NodePort: 30080}}}}
	s.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: balancer.Addr().String()}}

	table := sctp.New(sctp.Config{PodCIDRs: pods, Transact: n.Transact})
	id := byte(0)
	p, err := proxy.Start(proxy.Config{Node: "n", NodeIPs: dualstack.Addrs{node.ip}, PodCIDRs: pods, PodRanges: n.PodRanges,
		Interceptor: n, Holder: n, ServiceRanges: n.ServiceRanges, Translate: table.Set, Enter: nodeNS.Do}, slog.New(slog.NewTextHandler(t.Output(), nil)))
	testkit.Must(t, err)
	defer p.Close()
	expect := func(what string, from host, to netip.AddrPort, backend, seenAs host) {
		t.Helper()
		p.Update([]servicefeed.Entry{{Service: s, Slices: []*discoveryv1.EndpointSlice{{
			AddressType: discoveryv1.AddressType(dualstack.Family(node.ip)),
			Ports:       []discoveryv1.EndpointPort{{Protocol: new(corev1.ProtocolSCTP), Port: new(int32(backendPort))}},
			Endpoints:   []discoveryv1.Endpoint{{Addresses: []string{backend.ip.String()}, NodeName: new(map[host]string{server: "n"}[backend])}}}}}})
		tries := 1
		id++
		if seenAs.ip.IsValid() {
			tries = 150
		}
		if got := associate(id, tries, from, to, backend); got != seenAs.ip {
			t.Errorf("%s: the backend sees %s, want %s", what, got, seenAs.ip)
		}
	}
	expect("cluster IP", client, clusterIP, server, client)
	expect("from the backend", server, clusterIP, server, node)
	expect("from the node", node, clusterIP, server, node)
	expect("node port", outside, nodePort, server, outside)
	expect("load balancer", outside, balancer, server, outside)
	expect("load balancer from the node", node, balancer, server, node)
	expect("outside the source ranges", client, balancer, server, host{})
	s.Status.LoadBalancer.Ingress = nil // otherwise the load balancer is another controller's, and may use a private address
	expect("node port, outside the source ranges", client, nodePort, server, host{})
	expect("backend elsewhere", outside, nodePort, outside, node)
	expect("the node as a backend", client, clusterIP, node, client)
	p.UpdateHostPorts([]*corev1.Pod{{Spec: corev1.PodSpec{Containers: []corev1.Container{{
		Ports: []corev1.ContainerPort{{Protocol: corev1.ProtocolSCTP, HostPort: 99, ContainerPort: backendPort}}}}}}}, map[string]dualstack.Addrs{"": {server.ip}})
	expect("host port", outside, netip.AddrPortFrom(node.ip, 99), server, outside)
	expect("host port on another address", outside, netip.AddrPortFrom(balancer.Addr(), 99), server, host{})
	p.UpdateHostPorts(nil, nil)
	s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	s.Spec.SessionAffinity = corev1.ServiceAffinityClientIP
	expect("policy Local, backend elsewhere", outside, nodePort, outside, host{})
	expect("policy Local", outside, nodePort, server, outside)

	nodeNS.Shell(t, "nft delete table inet holt-sctp")
	for _, want := range []bool{true, false} {
		testkit.Must(t, nodeNS.Do(func() error {
			restored, err := table.Ensure(&nftables.Conn{})
			if restored != want {
				t.Errorf("restored is %t, want %t", restored, want)
			}
			return err
		}))
	}
	expect("after a repair", client, clusterIP, server, client)
	p.Update([]servicefeed.Entry{{}})
	if tables := nodeNS.Shell(t, "nft list tables"); strings.Contains(tables, "sctp") {
		t.Errorf("left without a Service: %s", tables)
	}
}
