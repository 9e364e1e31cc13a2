package proxy_test

import (
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/testkit"
)

const unlistedAddr = clusterIP + ":8080"

// allPortsService also lists the port 80, which leads to 8080.
func allPortsService() *corev1.Service {
	return service(func(s *corev1.Service) {
		s.Annotations = map[string]string{serviceproxy.AllPortsAnnotation: "true"}
		s.Spec.ClusterIPs = append(s.Spec.ClusterIPs, "fd43::10")
	})
}

func TestAllPortsAreForwarded(t *testing.T) {
	a, b, _ := twoHosts(t, nil)
	client := a.pod(t, "client")
	server := b.pod(t, "server")
	ipv6 := slice(discoveryv1.Endpoint{Addresses: []string{b.net.Addresses()["server"][1].String()}})
	ipv6.Ports = nil
	a.set(allPortsService())
	wantRefused(t, client.NS, unlistedAddr)

	a.set(allPortsService(), slice(ready(server)), ipv6)
	server.serveNames(t)
	server.serveDatagrams(t)
	wantAnswer(t, client.NS, unlistedAddr, server.saw(client.addr))
	wantAnswer(t, client.NS, webAddr, server.saw(client.addr))
	datagrams, err := client.Dial(t.Context(), "udp", unlistedAddr)
	testkit.Must(t, err)
	defer datagrams.Close()
	want := server.saw("3 from " + client.addr.String())
	for range 2 {
		if got := say(t, datagrams, 3); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	// A client that polls a port connects only while a program listens there.
	for i, addr := range []string{clusterIP + ":5432", "[fd43::10]:5432"} {
		wantRefused(t, client.NS, addr)
		listener := serveText(t, server.NS, netip.AddrPortFrom(b.net.Addresses()["server"][i], 5432).String(), "db")
		wantAnswer(t, client.NS, addr, "db")
		wantAnswer(t, a.NS, addr, "db")
		testkit.Must(t, listener.Close())
		wantRefused(t, client.NS, addr)
	}
	a.remove(allPortsService())
	wantRefused(t, client.NS, unlistedAddr)
}

func TestAHandshakeWaitsForAPodsReplacement(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	fresh := h.pod(t, "fresh")
	replacing := func(endpoints ...discoveryv1.Endpoint) {
		s := slice(endpoints...)
		s.Labels[appsleep.Label] = string(appsleep.MarkReplacing(time.Now().Add(time.Minute)))
		h.set(allPortsService(), s)
	}
	replacing()
	connected := make(chan net.Conn, 1)
	go func() {
		c, _ := dial(t, client.NS, unlistedAddr)
		connected <- c
	}()
	h.awaitWaiters(t, 1)
	replacing(ready(fresh))
	testkit.Await(t, "the new pod has refused several dials", func() bool { return h.proxy.FailedDials() > 2 })
	if len(connected) > 0 {
		t.Fatal("the client has stopped waiting, although nothing listens")
	}
	fresh.serveNames(t)
	if got, err := io.ReadAll(<-connected); string(got) != fresh.saw(client.addr) {
		t.Errorf("got %q, %v", got, err)
	}

	// The client of a closed port is refused when the mark goes.
	refused := make(chan struct{})
	go func() {
		defer close(refused)
		wantRefused(t, client.NS, clusterIP+":5432")
	}()
	h.awaitWaiters(t, 1)
	h.remove(allPortsService())
	<-refused

	// The next proxy gets the clients that are still waiting.
	replacing()
	go func() {
		c, _ := dial(t, client.NS, unlistedAddr)
		connected <- c
	}()
	h.awaitWaiters(t, 1)
	h.succeed(t, h.proxy.HandOver(), 2)
	replacing(ready(fresh))
	h.proxy.Resume()
	if got, err := io.ReadAll(<-connected); string(got) != fresh.saw(client.addr) {
		t.Errorf("after a handover, got %q, %v", got, err)
	}
}

func TestAnyPortWakesAnApp(t *testing.T) {
	var waker atomic.Pointer[netip.Addr]
	h, _ := oneHost(t, func(c *proxy.Config) { c.Wake = func(r appsleep.WakeRequest) { waker.Store(&r.Client) } })
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveNames(t)
	sleeping := slice()
	sleeping.Labels[appsleep.Label] = string(asleep)
	h.set(allPortsService(), sleeping)
	c := mustDial(t, client.NS, unlistedAddr)
	testkit.Await(t, "the proxy asks for a wake", func() bool { return waker.Load() != nil })
	h.update(allPortsService(), server)
	wantRead(t, c, server.saw(client.addr))
}

func TestOnlyTheListedPortsLeadToANode(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	serveText(t, h.NS, ":8080", "the pod in the node's network")
	serveText(t, h.NS, ":2222", "another program of the node")
	s := allPortsService()
	s.Spec.Ports[0].Port = 8080
	s.Spec.Ports[0].TargetPort = intstr.FromInt32(8080)
	h.set(s, slice(discoveryv1.Endpoint{Addresses: []string{h.cfg.NodeIPs[0].String()}}))
	wantAnswer(t, client.NS, clusterIP+":8080", "the pod in the node's network")
	wantRefused(t, client.NS, clusterIP+":2222")
}

// A Service without a selector ignores its targetPort, which defaults to the port.
func TestAListedPortLeadsToThePortOfItsEndpoints(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveNames(t)
	s := allPortsService()
	s.Spec.Ports[0].TargetPort = intstr.FromInt32(80)
	h.update(s, server)
	wantAnswer(t, client.NS, webAddr, server.saw(client.addr))
}
