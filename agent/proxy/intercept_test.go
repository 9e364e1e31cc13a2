package proxy_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

const dnsAddr = "10.43.0.53:53"

// echoDNS repeats each datagram 41 times, so that answers can be odd in length and larger than a packet.
type echoDNS struct{}

func (echoDNS) ServeConn(_ context.Context, c net.Conn) {
	_, _ = io.WriteString(c, "dns")
	_ = c.Close()
}

func (echoDNS) ServeDatagram(_ context.Context, m []byte) []byte { return bytes.Repeat(m, 41) }

func (echoDNS) AnswerNow(dst, m []byte) ([]byte, bool) {
	return append(dst, bytes.Repeat(m, 41)...), len(m) < 3
}

func withDNS(c *proxy.Config) {
	c.DNS = echoDNS{}
	c.DNSAddr = netip.MustParseAddrPort(dnsAddr)
}

func serveText(t *testing.T, ns *nstest.NS, addr, text string) net.Listener {
	t.Helper()
	l := ns.Listen(t, addr)
	handle(t, l, func(c net.Conn) { _, _ = io.WriteString(c, text) })
	return l
}

// exchange sends a datagram from a connected socket, which takes an answer only from the address that it dialed.
func exchange(t *testing.T, from *nstest.NS, addr string, message []byte) ([]byte, error) {
	t.Helper()
	c, err := from.Dial(t.Context(), "udp", addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := c.Write(message); err != nil {
		return nil, err
	}
	buf := make([]byte, 1<<16)
	n, err := c.Read(buf)
	return buf[:n], err
}

func wantRefused(t *testing.T, from *nstest.NS, addr string) {
	t.Helper()
	if got, err := ask(t, from, addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("asking %s: got %q, %v; want refused", addr, got, err)
	}
}

func TestWildcardListenersOfTheNode(t *testing.T) {
	h, outside := oneHost(t, withDNS)
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveNames(t)
	h.update(service(nil), server)
	wantAnswer(t, client.NS, webAddr, fmt.Sprintf("%s saw %s", server.addr, client.addr))
	serveText(t, h.NS, ":80", "node")
	serveText(t, h.NS, ":53", "node")
	h.ListenPacket(t, ":53")

	serveText(t, h.NS, ":30080", "node")
	wantAnswer(t, outside, "192.0.2.1:30080", fmt.Sprintf("%s saw 192.0.2.99", server.addr))
	wantAnswer(t, outside, "192.0.2.1:80", "node")
	for addr, from := range map[netip.Addr]*nstest.NS{client.addr: client.NS, h.ip: h.NS} {
		wantAnswer(t, from, webAddr, fmt.Sprintf("%s saw %s", server.addr, addr))
		wantAnswer(t, from, dnsAddr, "dns")
		wantAnswer(t, from, "192.0.2.1:53", "node")
		wantRefused(t, from, "10.43.9.9:80")
		for _, size := range []int{1, 2, 3, 4, 1001} {
			query := bytes.Repeat([]byte{0xfe}, size)
			if got, err := exchange(t, from, dnsAddr, query); err != nil || !bytes.Equal(got, bytes.Repeat(query, 41)) {
				t.Errorf("a query of %d bytes from %s: got %d bytes, %v", size, addr, len(got), err)
			}
		}
		if _, err := exchange(t, from, "10.43.9.9:53", []byte("x")); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a datagram to no Service from %s: got %v, want refused", addr, err)
		}
	}
	h.update(service(nil))
	wantRefused(t, client.NS, webAddr)
	h.proxy.Close()
	wantRefused(t, client.NS, dnsAddr)
}

// The proxy closes first, so the client's next SYN finds the proxy's socket in TIME_WAIT.
func TestClientPortIsUsedAgain(t *testing.T) {
	h, _ := oneHost(t, withDNS)
	client := h.pod(t, "client")
	client.Shell(t, "echo 40000 40001 >/proc/sys/net/ipv4/ip_local_port_range")
	serveText(t, h.NS, ":53", "node")
	for answered := 0; answered < 6; {
		got, err := ask(t, client.NS, dnsAddr)
		if errors.Is(err, syscall.EADDRNOTAVAIL) { // the last connections are still closing
			continue
		}
		answered++
		if err != nil || got != "dns" {
			t.Fatalf("got %q, %v", got, err)
		}
	}
}

// docker run -p 80:80 translates port 80 of every local address, and ufw drops all input by default.
func TestServicesBesideDockerAndAFirewall(t *testing.T) {
	h, outside := oneHost(t, nil)
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveNames(t)
	serveText(t, outside, ":80", "container")
	h.Shell(t, `for chain in PREROUTING OUTPUT; do
			iptables-nft -t nat -A $chain -m addrtype --dst-type LOCAL -p tcp --dport 80 -j DNAT --to-destination 192.0.2.99
		done
		iptables-nft -P INPUT DROP; iptables-nft -P FORWARD DROP; iptables-nft -A INPUT -i lo -j ACCEPT
		iptables-nft -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
		iptables-nft -A INPUT -m conntrack --ctstate INVALID -j DROP`)
	done := make(chan error)
	go func() { done <- h.net.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	h.Shell(t, `for chain in INPUT FORWARD; do
			timeout 60 sh -c "until iptables-nft -S $chain | grep -q holt; do sleep 0.05; done"
		done`) // Run opens the chains in the background
	h.update(service(nil), server)
	wantAnswer(t, h.NS, webAddr, fmt.Sprintf("%s saw %s", server.addr, h.ip))
	wantAnswer(t, client.NS, webAddr, fmt.Sprintf("%s saw %s", server.addr, client.addr))
	wantAnswer(t, client.NS, "192.0.2.1:80", "container")
}

func TestServerOnTheSameMachine(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	serveText(t, h.NS, "192.0.2.1:8080", "server")
	api := service(nil)
	endpoints := slice(discoveryv1.Endpoint{Addresses: []string{"192.0.2.1"}})
	api.Namespace = "default"
	api.Name = "kubernetes"
	endpoints.Namespace = api.Namespace
	endpoints.Labels[discoveryv1.LabelServiceName] = api.Name
	h.set(api, endpoints)
	wantAnswer(t, client.NS, webAddr, "server")
	wantAnswer(t, h.NS, webAddr, "server")
}

// countingInterceptor counts the destinations that are added or removed.
type countingInterceptor struct {
	proxy.Interceptor
	changes int
}

func (c *countingInterceptor) Intercept(protocol uint8, add, remove []netip.AddrPort) error {
	c.changes += len(add) + len(remove)
	return c.Interceptor.Intercept(protocol, add, remove)
}

func TestManyServicesCostNoSockets(t *testing.T) {
	var counter countingInterceptor
	h, _ := oneHost(t, func(c *proxy.Config) {
		counter.Interceptor = c.Interceptor
		c.Interceptor = &counter
	})
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveNames(t)
	const count = 10000
	var entries []servicefeed.Entry
	for i := range count {
		s := service(nil)
		s.Name = fmt.Sprint("web", i)
		s.Spec.ClusterIP = fmt.Sprintf("10.43.%d.%d", 1+i/250, i%250)
		s.Spec.ClusterIPs = nil
		s.Spec.Ports = s.Spec.Ports[:1]
		s.Spec.Ports[0].NodePort = 0
		entries = append(entries, entry(s, slice(ready(server))))
	}
	before := openSockets(t)
	rules := h.Shell(t, "nft list ruleset")
	counter.changes = 0
	h.proxy.Update(entries)
	h.proxy.Update(entries[:10])
	h.remove(entries[0].Service)
	if after := openSockets(t); after > before || counter.changes != count+1 {
		t.Errorf("%d new sockets and %d changes of the set; want 0 and %d", after-before, counter.changes, count+1)
	}
	wantRefused(t, client.NS, entries[0].Service.Spec.ClusterIP+":80")
	for i := 99; i < count; i += 100 {
		wantAnswer(t, client.NS, entries[i].Service.Spec.ClusterIP+":80", server.saw(client.addr))
	}
	for i := range entries {
		entries[i].Service = nil
	}
	h.proxy.Update(entries)
	h.awaitMetric(t, "connections_total shop web99", 0)
	if left := h.Shell(t, "nft list ruleset"); len(left) != len(rules) { // a set has no order
		t.Errorf("deleted Services are left in the kernel:\n%.2000s", left)
	}
}
