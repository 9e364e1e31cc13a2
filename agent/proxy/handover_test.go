package proxy_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/linux/fdstore"
	"github.com/holt-project/holt/internal/testkit"
)

// succeed starts the next proxy with the sockets of the earlier proxy. The next proxy knows no Service yet.
func (h *host) succeed(t *testing.T, b fdstore.Bundle, loops int) {
	t.Helper()
	inherited, err := proxy.ParseHandover(b)
	if err != nil {
		t.Fatal(err)
	}
	h.restart(t, func(c *proxy.Config) {
		withDNS(c)
		c.Inherited = inherited
		c.Loops = loops
	})
}

func wantRead(t *testing.T, c net.Conn, want string) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Errorf("from %s: got %q, %v; want %q", c.RemoteAddr(), got, err, want)
	}
}

// The streams pass a tunnel, and are stalled in both directions or half closed while both proxies change.
func TestStreamsSurviveHandovers(t *testing.T) {
	const (
		steps = 8
		step  = 200_000
	)
	a, b, outside := twoHosts(t, nil)
	server := b.pod(t, "server")
	for _, h := range []*host{a, b} {
		h.Shell(t, "echo 4096 16384 16384 >/proc/sys/net/ipv4/tcp_wmem")
	}
	server.serveEcho(t)
	a.update(service(nil), server)
	data := make([]byte, steps*step)
	_, _ = rand.Read(data)
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	conns := make([]*net.TCPConn, 4)
	for i := range conns {
		c := mustDial(t, outside, nodePortAddr)
		conns[i] = c
		writers.Go(func() {
			_, _ = c.Write(data)
			_ = c.CloseWrite()
		})
	}
	got := make([]byte, step)
	for i := range steps {
		for _, c := range conns {
			if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, data[i*step:][:step]) {
				t.Fatalf("the stream differs after %d handovers: %v", i, err)
			}
		}
		a.succeed(t, a.proxy.HandOver(), 1+i%3)
		b.succeed(t, b.proxy.HandOver(), 3-i%3)
	}
	for _, c := range conns {
		if n, err := c.Read(got); err != io.EOF {
			t.Errorf("got %d bytes and %v, want the end", n, err)
		}
	}
}

// stalledDNS answers no query before the proxy stops.
type stalledDNS struct {
	echoDNS
	asked chan struct{}
}

func (d stalledDNS) ServeDatagram(ctx context.Context, _ []byte) []byte {
	close(d.asked)
	<-ctx.Done()
	return []byte("server failure")
}

func TestClientsWaitForTheNextProxy(t *testing.T) {
	dns := stalledDNS{asked: make(chan struct{})}
	h, _ := oneHost(t, func(c *proxy.Config) {
		withDNS(c)
		c.DNS = dns
	})
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	silent := h.pod(t, "silent")
	server.serveEcho(t)
	server.serveDatagrams(t)
	silent.Shell(t, "nft 'table ip t { chain in { type filter hook input priority 0; drop; }; }'")
	site := []netip.AddrPort{netip.MustParseAddrPort("203.0.113.7:80")}
	h.proxy.UpdateLocal(site, func(c net.Conn) { _ = c.Close() })
	h.proxy.HoldLocal()
	send := func(c net.Conn, text string) net.Conn {
		_, _ = io.WriteString(c, text)
		return c
	}
	h.update(service(nil), server)
	open := mustDial(t, client.NS, webAddr)
	toSite := mustDial(t, client.NS, site[0].String())
	slowQuery := send(dialUDP(t, client.NS, dnsAddr), "slow")
	wantRead(t, send(open, "a"), "a")
	<-dns.asked
	testkit.Await(t, "the Service is not held", func() bool { return !h.holds(t, webAddr) })
	server.Shell(t, "nft 'table ip t { chain in { type filter hook input priority 0; tcp flags syn drop; }; }'")
	clients := []net.Conn{open, mustDial(t, client.NS, webAddr)}
	h.awaitMetric(t, "connections_total shop web", 2)
	h.update(service(nil), silent)
	held := make(chan net.Conn, 1)
	go func() {
		c, _ := dial(t, client.NS, webAddr) // nil is reported below
		held <- c
	}()
	h.awaitMetric(t, "connections_total shop web", 3)

	bundle := h.proxy.HandOver()
	clients = append(clients, <-held)
	if clients[2] == (*net.TCPConn)(nil) {
		t.Fatal("the client whose handshake was held has failed")
	}
	server.Shell(t, "nft delete table ip t")
	for range 10 {
		clients = append(clients, mustDial(t, client.NS, webAddr))
	}
	query := send(dialUDP(t, client.NS, dnsAddr), "q")
	datagram := send(dialUDP(t, client.NS, webAddr), "d")
	h.succeed(t, bundle, 3)
	h.succeed(t, h.proxy.HandOver(), 1) // a binary that goes back
	wantRead(t, send(open, "b"), "b")
	h.update(service(nil), server)
	h.proxy.UpdateLocal(site, func(c net.Conn) { _ = send(c, "next").Close() })
	h.proxy.Resume()

	for _, c := range clients {
		wantRead(t, send(c, "c"), "c")
	}
	wantRead(t, toSite, "next")
	wantRead(t, query, "qq")
	wantRead(t, slowQuery, "slowslow")
	wantRead(t, datagram, server.saw(1))
	h.awaitMetric(t, "active_connections shop web", float64(len(clients)+1))
}

func TestASessionKeepsItsPortAcrossAHandover(t *testing.T) {
	a, b, outside := twoHosts(t, nil)
	server := b.pod(t, "server")
	backend := server.ListenPacket(t, ":8080")
	client := dialUDP(t, outside, nodePortAddr)
	a.update(service(nil), server)
	source := func() net.Addr {
		_, _ = client.Write([]byte("x"))
		_ = backend.SetReadDeadline(time.Now().Add(30 * time.Second))
		_, from, err := backend.ReadFrom(make([]byte, 1))
		if err != nil {
			t.Fatal(err)
		}
		return from
	}
	before := source()
	for _, h := range []*host{a, b} {
		bundle := h.proxy.HandOver()
		_, _ = backend.WriteTo([]byte(h.name), before)
		h.succeed(t, bundle, 1)
		h.update(service(nil), server)
		h.proxy.Resume()
		wantRead(t, client, h.name)
		if after := source(); after.String() != before.String() {
			t.Errorf("the backend sees %s, and saw %s", after, before)
		}
	}
}

func TestAHandoverThatCannotBeReadResetsItsConnections(t *testing.T) {
	h, outside := oneHost(t, nil)
	server := h.pod(t, "server")
	server.serveEcho(t)
	for _, data := range []string{``, `{"format":2}`, `{"format":1,"clients":[{"fd":99}]}`, `{"format":1,"clients":[{"fd":0},{"fd":0}]}`} {
		h.restart(t, nil)
		h.update(service(nil), server)
		c := mustDial(t, outside, nodePortAddr)
		h.awaitMetric(t, "connect_duration_seconds shop web", 1)
		if _, err := proxy.ParseHandover(fdstore.Bundle{Data: []byte(data), FDs: h.proxy.HandOver().FDs}); err == nil {
			t.Fatalf("%s was read", data)
		}
		if _, err := io.ReadAll(c); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s: got %v, want a reset", data, err)
		}
	}
}

func TestAffinityOutlivesHandovers(t *testing.T) {
	h, outside := oneHost(t, nil)
	one := h.pod(t, "one")
	two := h.pod(t, "two")
	one.serveNames(t)
	two.serveNames(t)
	sticky := service(func(s *corev1.Service) { s.Spec.SessionAffinity = corev1.ServiceAffinityClientIP })
	h.update(sticky, one)
	for range 12 { // a proxy without the affinity chooses at random
		wantAnswer(t, outside, nodePortAddr, one.saw("192.0.2.99"))
		h.succeed(t, h.proxy.HandOver(), 1)
		h.update(sticky, one, two)
		h.proxy.Resume()
	}
}
