package sites

import (
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/sites/routing"
)

func TestCertificatesAndSettingsAreFollowed(t *testing.T) {
	f := newFixture(t)
	site := ingresstest.New("i", "Prefix h/ a", "tls s h")
	f.apply(site, ingresstest.Certificate(t, "s", "first", "h"))
	f.expect("https://h/ -> certificate first")
	broken := ingresstest.Certificate(t, "s", "broken", "h")
	broken.Data["tls.key"] = []byte("no key")
	f.apply(site, broken)
	f.expect("https://h/ -> certificate first")
	f.apply(site, ingresstest.Certificate(t, "s", "second", "h"))
	f.expect("https://h/ -> certificate second", "h/ X-Forwarded-Proto:https -> 308")
	f.apply(site, ingresstest.Certificate(t, "all", "fallback"), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: feed.SettingsNamespace, Name: feed.SettingsName},
		Data:       map[string]string{"default-certificate": "default/all", "trusted-proxies": "\ufeff127.0.0.0/8\r\n"}})
	f.expect("https://h/ -> certificate fallback", "h/ X-Forwarded-Proto:https -> 200")
}

func TestEndpointsAreFollowed(t *testing.T) {
	f := newFixture(t)
	f.apply(ingresstest.New("i", "Prefix h/ x"))
	f.expect("h/ -> 503")
	ending := discoveryv1.Endpoint{Addresses: []string{"10.42.0.1"},
		Conditions: discoveryv1.EndpointConditions{Ready: ptr.To(false), Serving: ptr.To(true), Terminating: ptr.To(true)}}
	f.setEndpoints("default/x", ending)
	f.awaitAnswer("h/ -> 200 a")
	f.setEndpoints("default/x", ending, discoveryv1.Endpoint{Addresses: []string{"10.42.0.2"}})
	f.awaitAnswer("h/ -> 200 b")
	f.expect("h/ -> 200 b", "h/ -> 200 b")

	f.addBackend("outside", "198.51.100.1:80", httptest.NewServer)
	external := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "x"},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "198.51.100.1.test"}}
	f.services.SetService(nil, external)
	f.awaitAnswer("h/ -> 200 outside")
	f.services.SetService(external, nil)
	f.awaitAnswer("h/ -> 503")
}

// The guard is only asked here. Nothing is dialled.
func TestGuard(t *testing.T) {
	g := testGuard()
	for address, want := range map[string]bool{
		"198.51.100.1": true, "10.42.0.1": true, nodeAddr: true, "10.43.0.1": false, "::ffff:10.43.0.1": false, "127.0.0.1": false,
		"::1": false, "::ffff:127.0.0.1": false, "0.0.0.0": false, "169.254.0.7": false, "fe80::7": false, "x": false,
	} {
		if _, got := g.endpoint(&discoveryv1.Endpoint{Addresses: []string{address}}); got != want {
			t.Errorf("an endpoint at %s: %v", address, got)
		}
	}
}

func TestTakenPorts(t *testing.T) {
	var free atomic.Bool
	var warnings atomic.Int32
	f := newFixture(t, func(c *Config) {
		listen := c.Listen
		c.Warn = func(string, string) { warnings.Add(1) }
		c.Listen = func(port uint16) (net.Listener, error) {
			if !free.Load() && port == 80 {
				return nil, syscall.EADDRINUSE
			}
			return listen(port)
		}
		c.Pods = func() []*corev1.Pod {
			if free.Load() {
				return nil
			}
			return []*corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Namespace: "web", Name: "nginx"},
				Spec: corev1.PodSpec{Containers: []corev1.Container{{Ports: []corev1.ContainerPort{{HostPort: 443, Protocol: corev1.ProtocolTCP}}}}}}}
		}
	})
	f.apply()
	if f.child.Load() != nil {
		t.Error("a node without sites has a process")
	}
	f.apply(ingresstest.New("i", "default a"))
	f.apply(ingresstest.New("i", "default b"))
	f.awaitReport(`"80":"another program`)
	f.awaitReport(`"443":"the pod web/nginx`)
	if n := warnings.Load(); n != 2 {
		t.Errorf("%d Events for two ports", n)
	}
	free.Store(true)
	f.awaitReport(`{"ports":[80,443]}`)
	f.expect("h/ -> 200 b")

	balancer := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "web", Name: "lb"}, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer}}
	balancer.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: nodeAddr, Ports: []corev1.PortStatus{{Port: 80, Protocol: corev1.ProtocolTCP}}}}
	balancer.Status.Conditions = []metav1.Condition{{Type: loadbalancer.Condition, Message: loadbalancer.Message("", balancer.Status.LoadBalancer.Ingress)}}
	f.services.SetService(nil, balancer)
	f.awaitReport(`{"ports":[443],"blocked":{"80":"the Service web/lb`)
	f.apply()
	f.awaitReport("<>")
}

func TestAStoppingAgentLeavesAndDrains(t *testing.T) {
	f := newFixture(t)
	f.apply(ingresstest.New("i", "default a"))
	answer := make(chan string, 1)
	go func() { answer <- f.mismatch("h/slow -> 200 a") }()
	select {
	case <-f.arrived:
	case m := <-answer:
		t.Fatal(m)
	}
	go f.stop()
	f.awaitReport(`"leaving":true`)
	close(f.release)
	if m := <-answer; m != "" {
		t.Error(m)
	}
}

func TestAConnectionWaitsForTheNextAgent(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	stored, err := l.File()
	l.Close()
	if err != nil {
		t.Fatal(err)
	}
	waiting, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()

	f := newFixture(t, func(c *Config) { c.Inherited = map[string]*os.File{"sites-80": stored} })
	f.apply(ingresstest.New("i", "default a"))
	fmt.Fprint(waiting, "GET / HTTP/1.0\r\nHost: h\r\n\r\n")
	if answer, err := io.ReadAll(waiting); !strings.HasSuffix(string(answer), "a /") {
		t.Errorf("got %q, %v", answer, err)
	}
}

func TestOwnAddressesAreIntercepted(t *testing.T) {
	var intercepted []netip.AddrPort
	p := newPorts(Config{Intercept: func(addrs []netip.AddrPort, _ func(net.Conn)) { intercepted = addrs }}, new(process))
	own := netip.MustParseAddrPort("192.0.2.9:443")
	p.want(&routing.Table{Listeners: []routing.Listener{{Address: own.Addr(), Port: 443}, {Address: own.Addr(), Port: 443}}})
	if r := p.sync().String(); r != `{"ownAddresses":true}` || !slices.Equal(intercepted, []netip.AddrPort{own}) {
		t.Fatal(r, intercepted)
	}
}

// BenchmarkUpdate is an agent's work for one change among 1,000 Ingresses with a certificate each.
func BenchmarkUpdate(b *testing.B) {
	f := newFixture(b)
	var objects []metav1.Object
	for i := range 1000 {
		host := fmt.Sprintf("h%d.example", i)
		objects = append(objects, ingresstest.New(host, "Prefix "+host+"/ a", "tls "+host+" "+host), ingresstest.Certificate(b, host, host))
	}
	f.apply(objects...)
	for b.Loop() {
		f.send(false, ingresstest.New("new", fmt.Sprintf("Prefix new/%d b", f.revision)))
	}
}
