package proxy_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/nstest"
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
	if got, want := say(t, c, size), backend.saw(fmt.Sprint(size, " from ", source)); got != want {
		t.Errorf("asking %s: got %q, want %q", c.RemoteAddr(), got, want)
	}
}

func TestDatagrams(t *testing.T) {
	a, b, outside := twoHosts(t, nil)
	client, near, far := a.pod(t, "client"), a.pod(t, "near"), b.pod(t, "far")
	fromPod, fromOutside := dialUDP(t, client.NS, webAddr), dialUDP(t, outside, nodePortAddr)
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
	client, own, other := h.pod(t, "client"), h.pod(t, "one"), h.pod(t, "two")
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
