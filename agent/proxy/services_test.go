package proxy_test

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

const (
	balancerIP   = "203.0.113.7"
	balancerAddr = "203.0.113.7:80"
)

// loadBalancer is a Service of another provider.
func loadBalancer(ingress ...corev1.LoadBalancerIngress) *corev1.Service {
	return service(func(s *corev1.Service) {
		s.Spec.Type = corev1.ServiceTypeLoadBalancer
		s.Spec.LoadBalancerClass = ptr("example.com/other")
		s.Status.LoadBalancer.Ingress = ingress
	})
}

func TestLoadBalancerAddress(t *testing.T) {
	a, _, outside := twoHosts(t, nil)
	a.DefaultVia(t, netip.MustParseAddr(outsideIP))
	client := a.pod(t, "client")
	server := a.pod(t, "server")
	server.serveNames(t)
	s := loadBalancer(corev1.LoadBalancerIngress{IP: balancerIP})
	a.update(s, server)
	wantAnswer(t, outside, balancerAddr, server.saw(outsideIP))
	wantAnswer(t, client.NS, balancerAddr, server.saw(client.addr))
	wantAnswer(t, a.NS, balancerAddr, server.saw("198.51.100.1"))

	s.Spec.LoadBalancerSourceRanges = []string{" 198.51.100.99/24"}
	a.update(s, server)
	wantAnswer(t, outside, balancerAddr, server.saw(outsideIP))
	wantDropped(t, client.NS, balancerAddr)
	wantAnswer(t, client.NS, webAddr, server.saw(client.addr))
	a.update(s)
	wantRefused(t, outside, balancerAddr)
	s.Spec.LoadBalancerSourceRanges = []string{"nonsense"}
	a.update(s, server)
	wantDropped(t, outside, balancerAddr)
}

func TestANodePortHasTheRestrictionsOfItsLoadBalancer(t *testing.T) {
	a, _, outside := twoHosts(t, nil)
	client := a.pod(t, "client")
	server := a.pod(t, "server")
	server.serveNames(t)
	server.serveDatagrams(t)
	s := loadBalancer()
	s.Spec.LoadBalancerClass = nil
	s.Spec.LoadBalancerSourceRanges = []string{"203.0.113.0/24"}
	a.update(s, server)
	wantDropped(t, outside, nodePortAddr)
	datagrams := dialUDP(t, outside, nodePortAddr)
	_, _ = datagrams.Write([]byte("x"))
	_ = datagrams.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
	if _, err := datagrams.Read(make([]byte, 100)); !os.IsTimeout(err) {
		t.Errorf("the datagram was not dropped: %v", err)
	}
	wantAnswer(t, client.NS, webAddr, server.saw(client.addr))
	wantAnswer(t, a.NS, "127.0.0.1:30080", server.saw(a.ip))

	s.Spec.LoadBalancerSourceRanges = []string{outsideIP + "/32"}
	a.update(s, server)
	wantAnswer(t, outside, nodePortAddr, server.saw(outsideIP))

	s.Spec.LoadBalancerSourceRanges = nil
	s.Annotations = map[string]string{"networking.gke.io/load-balancer-type": "Internal"}
	a.update(s, server)
	wantDropped(t, outside, nodePortAddr)
	wantAnswer(t, client.NS, nodePortAddr, server.saw(client.addr))

	s.Annotations = nil
	a.update(s, server)
	wantAnswer(t, outside, nodePortAddr, server.saw(outsideIP))
}

func TestWhichAddressesAServiceGets(t *testing.T) {
	served := map[string]bool{}
	a, _, _ := twoHosts(t, func(c *proxy.Config) {
		c.Changed = func(protocol uint8, to netip.AddrPort, backends []netip.AddrPort) {
			if protocol == 6 {
				served[to.String()] = len(backends) > 0
			}
		}
	})
	server := a.pod(t, "server")
	s := loadBalancer(
		corev1.LoadBalancerIngress{IP: "192.0.2.1", Ports: []corev1.PortStatus{{Port: 80, Protocol: "TCP"}}},
		corev1.LoadBalancerIngress{IP: "192.0.2.2"}, // another node
		corev1.LoadBalancerIngress{IP: "203.0.113.1", IPMode: ptr(corev1.LoadBalancerIPModeProxy)},
		corev1.LoadBalancerIngress{IP: "203.0.113.2", Ports: []corev1.PortStatus{{Port: 80, Protocol: "TCP", Error: ptr("taken")}}},
		corev1.LoadBalancerIngress{Hostname: "lb.example"})
	s.Spec.ExternalIPs = []string{"203.0.113.3", "203.0.113.4", "127.0.0.1", "0.0.0.0", "10.42.2.5", "10.43.0.1", "::ffff:192.0.2.2", "2001:db8:9::1"}
	a.update(s, server)
	api := service(func(s *corev1.Service) {
		s.Namespace = "default"
		s.Name = "kubernetes"
		s.Spec.Ports = nil
	})
	a.set(api, slice(discoveryv1.Endpoint{Addresses: []string{"203.0.113.4"}})) // a server joins
	var got []string
	for addr, ok := range served {
		if ok {
			got = append(got, addr)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, []string{webAddr, "127.0.0.1:30080", nodePortAddr, "192.0.2.1:80", "203.0.113.3:80"}) {
		t.Errorf("the Service has %q", got)
	}
}

func TestClaimsToOneAddress(t *testing.T) {
	a, _, outside := twoHosts(t, nil)
	first := a.pod(t, "first")
	second := a.pod(t, "second")
	thief := a.pod(t, "thief")
	var services []*corev1.Service
	for i, p := range []*pod{second, first} {
		p.serveNames(t)
		services = append(services, service(func(s *corev1.Service) {
			s.Name = fmt.Sprint("web", i)
			s.CreationTimestamp = metav1.Unix(int64(9-i), 0)
			s.Spec.ExternalIPs = []string{balancerIP}
		}))
		a.update(services[i], p)
	}
	a.proxy.UpdateHostPorts([]*corev1.Pod{withHostPort("thief", balancerIP, 80, ""), withHostPort("thief", "", 80, "")}, a.net.Addresses())
	thief.serveNames(t)
	wantAnswer(t, outside, balancerAddr, first.saw(outsideIP))
	a.proxy.UpdateLocal([]netip.AddrPort{netip.MustParseAddrPort(balancerAddr)}, func(c net.Conn) {
		_, _ = fmt.Fprint(c, c.LocalAddr())
		_ = c.Close()
	})
	wantAnswer(t, outside, balancerAddr, balancerAddr)
	a.proxy.UpdateLocal(nil, nil)
	a.remove(services[1])
	wantAnswer(t, outside, balancerAddr, second.saw(outsideIP))
}

func TestServiceThatIsItsOwnBackend(t *testing.T) {
	h, outside := oneHost(t, nil)
	endpoints := slice(discoveryv1.Endpoint{Addresses: []string{"192.0.2.1"}, NodeName: &h.name, TargetRef: &corev1.ObjectReference{Kind: "Pod"}})
	endpoints.Ports[0].Port = ptr(int32(80))
	h.set(loadBalancer(corev1.LoadBalancerIngress{IP: "192.0.2.1"}), endpoints)
	wantRefused(t, outside, nodePortAddr)
	h.awaitMetric(t, "failures_total shop dial web", 1)
	if c := h.proxy.Counters(); len(c) != 1 || c[0].ID == 0 || c[0].Name != "web" || c[0].Total == 0 || c[0].Failed != 1 {
		t.Errorf("the counters are %+v", c)
	}
	serveText(t, h.NS, ":80", "the pod in the host's network")
	wantAnswer(t, outside, nodePortAddr, "the pod in the host's network")
}

func TestExternalTrafficPolicyLocal(t *testing.T) {
	a, b, outside := twoHosts(t, nil)
	client := a.pod(t, "client")
	near := a.pod(t, "near")
	far := b.pod(t, "far")
	near.serveNames(t)
	far.serveNames(t)
	s := loadBalancer(corev1.LoadBalancerIngress{IP: balancerIP})
	s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	s.Spec.HealthCheckNodePort = 31000
	wantHealth := func(status, endpoints int) {
		t.Helper()
		c := mustDial(t, outside, "192.0.2.1:31000")
		_, _ = io.WriteString(c, "GET /healthz HTTP/1.0\r\n\r\n")
		got, err := io.ReadAll(c)
		if !strings.HasPrefix(string(got), fmt.Sprint("HTTP/1.1 ", status)) || !strings.Contains(string(got), fmt.Sprint(`"localEndpoints": `, endpoints)) {
			t.Errorf("got %q, %v; want %d with %d endpoints", got, err, status, endpoints)
		}
	}
	a.update(s, near, far)
	wantHealth(200, 1)
	for _, addr := range []string{nodePortAddr, balancerAddr, balancerAddr} {
		wantAnswer(t, outside, addr, near.saw(outsideIP))
	}
	a.set(s, slice(terminating(near), ready(far)))
	wantHealth(503, 0)
	wantAnswer(t, outside, nodePortAddr, near.saw(outsideIP))

	a.update(s, far)
	wantDropped(t, outside, nodePortAddr)
	wantDropped(t, outside, balancerAddr)
	wantAnswer(t, client.NS, balancerAddr, far.saw(client.addr))
	wantAnswer(t, a.NS, nodePortAddr, far.saw(a.ip))

	s.Spec.LoadBalancerClass = nil
	s.Status.Conditions = []metav1.Condition{
		{Type: loadbalancer.Condition, Message: loadbalancer.Message("", s.Status.LoadBalancer.Ingress)},
	}
	a.update(s, far) // the node itself is the load balancer
	wantAnswer(t, outside, balancerAddr, far.saw(outsideIP))
	a.update(service(nil), far)
	wantRefused(t, outside, "192.0.2.1:31000")
}

func TestOnlyPermittedBackendsAreChosen(t *testing.T) {
	var permitted atomic.Pointer[pod]
	a, b, outside := twoHosts(t, func(c *proxy.Config) {
		c.Permits = func(client netip.Addr, _ uint8, backend netip.AddrPort) bool {
			// Each node knows only the policies of its own pods.
			return !c.PodCIDRs.Contains(backend.Addr()) || client.String() == outsideIP && backend.Addr() == permitted.Load().addr
		}
	})
	pods := []*pod{a.pod(t, "one"), a.pod(t, "two"), b.pod(t, "three"), b.pod(t, "four")}
	for _, p := range pods {
		p.serveNames(t)
		p.serveDatagrams(t)
	}
	a.update(service(func(s *corev1.Service) { s.Spec.SessionAffinity = corev1.ServiceAffinityClientIP }), pods...)
	for _, p := range pods {
		permitted.Store(p)
		wantAnswer(t, outside, nodePortAddr, p.saw(outsideIP))
	}
	a.update(service(nil), pods[:2]...)
	if got, err := ask(t, outside, nodePortAddr); err == nil {
		t.Errorf("a client that may reach no backend got %q", got)
	}
	a.awaitMetric(t, "failures_total shop denied web", 1)
	session := dialUDP(t, outside, nodePortAddr)
	for _, p := range pods[:2] {
		permitted.Store(p)
		wantDatagram(t, session, 1, p, outsideIP)
	}
}

func TestIPv6(t *testing.T) {
	a, b, outside := twoHosts(t, func(c *proxy.Config) {
		c.DNS = echoDNS{}
		c.DNSAddr = netip.MustParseAddrPort("[fd43::53]:53")
	})
	inIPv6 := func(h *host, uid string) *pod {
		p := h.pod(t, uid)
		p.addr = h.net.Addresses()[uid][1]
		p.serveNames(t)
		p.serveDatagrams(t)
		return p
	}
	client := inIPv6(a, "client")
	near := inIPv6(a, "near")
	far := inIPv6(b, "far")
	want := func(from *nstest.NS, addr string, backend *pod, source any) {
		t.Helper()
		wantAnswer(t, from, addr, backend.saw(source))
		wantDatagram(t, dialUDP(t, from, addr), 3000, backend, source)
	}
	s := loadBalancer(corev1.LoadBalancerIngress{IP: "2001:db8:9::1"})
	s.Spec.ClusterIPs = append(s.Spec.ClusterIPs, "fd43::10")
	for _, backend := range []*pod{far, near} {
		endpoints := slice(ready(backend))
		endpoints.AddressType = discoveryv1.AddressTypeIPv6
		a.set(s, endpoints)
		want(client.NS, "[fd43::10]:80", backend, client.addr)
		want(a.NS, "[fd43::10]:80", backend, "2001:db8::1")
		want(outside, "[2001:db8::1]:30080", backend, "2001:db8:1::99")
		want(outside, "[2001:db8:9::1]:80", backend, "2001:db8:1::99")
	}
	want(near.NS, "[fd43::10]:80", near, "2001:db8::1")
	wantRefused(t, client.NS, webAddr)
	a.proxy.UpdateHostPorts([]*corev1.Pod{withHostPort("near", "", 81, "TCP"), withHostPort("near", "::", 81, "UDP")}, a.net.Addresses())
	want(outside, "[2001:db8::1]:81", near, "2001:db8:1::99")
	if got, err := exchange(t, client.NS, "[fd43::53]:53", []byte("x")); len(got) != 41 {
		t.Errorf("DNS: got %q, %v", got, err)
	}
}

// A node reports its external address itself, so it must not get the traffic that other nodes' pods send there.
func TestOnlyANodesOwnExternalAddressIsServed(t *testing.T) {
	const own = "203.0.113.1"
	const claimed = "192.0.2.99" // the address of the outside machine
	h, outside := oneHost(t, func(c *proxy.Config) { c.ExternalIPs = []netip.Addr{netip.MustParseAddr(own)} })
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveNames(t)
	serveText(t, outside, claimed+":80", "the real owner")
	ports := []corev1.PortStatus{{Port: 80, Protocol: corev1.ProtocolTCP}}
	s := loadBalancer(corev1.LoadBalancerIngress{IP: own, Ports: ports}, corev1.LoadBalancerIngress{IP: claimed, Ports: ports})
	s.Status.Conditions = []metav1.Condition{{Type: loadbalancer.Condition, Message: loadbalancer.Message("", s.Status.LoadBalancer.Ingress)}}
	h.update(s, server)
	wantAnswer(t, outside, "192.0.2.1:80", server.saw(claimed)) // where 1:1 NAT delivers
	wantAnswer(t, client.NS, claimed+":80", "the real owner")
}
