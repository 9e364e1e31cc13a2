package proxy_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func dialUDP(t *testing.T, from *nstest.NS, addr string) net.Conn {
	t.Helper()
	c, err := from.Dial(t.Context(), "udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func wantDatagram(t *testing.T, c net.Conn, size int, backend *pod, source any) {
	t.Helper()
	got := say(t, c, size)
	want := backend.saw(fmt.Sprint(size, " from ", source))
	if got != want {
		t.Errorf("asking %s: got %q, want %q", c.RemoteAddr(), got, want)
	}
}

func TestDatagrams(t *testing.T) {
	a, b, outside := twoHosts(t, nil)
	client := a.pod(t, "client")
	near := a.pod(t, "near")
	far := b.pod(t, "far")
	fromPod := dialUDP(t, client.NS, webAddr)
	fromOutside := dialUDP(t, outside, nodePortAddr)
	for _, backend := range []*pod{far, near} {
		backend.serveDatagrams(t)
		a.update(service(nil), backend)
		for _, size := range []int{0, 11, 9000, 65000} {
			wantDatagram(t, fromPod, size, backend, client.addr)
			wantDatagram(t, fromOutside, size, backend, outsideIP)
		}
	}
	wantDatagram(t, dialUDP(t, near.NS, webAddr), 1, near, a.ip) // a pod that reaches itself
}

func TestSessionStaysWhileItsBackendServes(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	own := h.pod(t, "one")
	other := h.pod(t, "two")
	own.serveDatagrams(t)
	other.serveDatagrams(t)
	h.update(service(nil), own, other)
	c := dialUDP(t, client.NS, webAddr)
	if !strings.HasPrefix(say(t, c, 1), own.saw("")) {
		own, other = other, own
	}
	wantDatagram(t, c, 2, own, client.addr)
	wantDatagram(t, dialUDP(t, client.NS, webAddr), 3, other, client.addr)

	h.set(service(nil), slice(terminating(own), ready(other)))
	wantDatagram(t, c, 4, own, client.addr)
	wantDatagram(t, dialUDP(t, client.NS, webAddr), 5, other, client.addr)
	h.update(service(nil), other)
	wantDatagram(t, c, 6, other, client.addr)
	h.awaitMetric(t, "active_connections shop web", 3)
}

func TestAFloodOfDatagramsHarmsNoOtherService(t *testing.T) {
	var flood atomic.Pointer[net.Conn]
	var sent atomic.Int64
	// Each relayed datagram of the flood causes twenty more, so the flood outruns the relay on any machine.
	h, outside := oneHost(t, func(c *proxy.Config) {
		withDNS(c)
		c.Permits = func(client netip.Addr, _ uint8, _ netip.AddrPort) bool {
			conn := flood.Load()
			for i := 0; i < 20 && conn != nil && !client.IsPrivate(); i++ {
				_, _ = (*conn).Write(make([]byte, 1000))
				sent.Add(1)
			}
			return true
		}
	})
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	sink := h.pod(t, "sink")
	server.serveDatagrams(t)
	sink.ListenPacket(t, ":8080")
	h.update(service(func(s *corev1.Service) { s.Spec.Ports[1].NodePort = 0 }), server)
	h.update(service(func(s *corev1.Service) {
		s.Name = "flooded"
		s.Spec.ClusterIP = "10.43.0.99"
		s.Spec.ClusterIPs = nil
	}), sink)
	first := dialUDP(t, outside, nodePortAddr)
	other := dialUDP(t, client.NS, webAddr)
	resolver := dialUDP(t, client.NS, dnsAddr)
	flood.Store(&first)
	defer flood.Store(nil)
	_, _ = first.Write([]byte("go"))
	testkit.Await(t, "the flood exceeds the queue", func() bool { return sent.Load() > 10000 })
	for range 10 {
		wantDatagram(t, other, 1000, server, client.addr)
		say(t, resolver, 1)
	}
}
