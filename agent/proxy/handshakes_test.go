package proxy_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/linux/nflog"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// dropSYNs is a command that takes a hook, and a comparison that selects SYNs by their number.
const dropSYNs = `nft 'table inet t { chain in { type filter hook %s priority 0; tcp flags syn numgen inc mod 100 %s drop; }; }'`

// holds reports whether the kernel holds the handshakes of a destination.
func (h *host) holds(t *testing.T, addr string) bool {
	t.Helper()
	return strings.Contains(h.Shell(t, "nft -n list set inet holt held"), strings.Replace(addr, ":", " . 6 . ", 1))
}

func TestClientsAreRefusedUntilABackendListens(t *testing.T) {
	a, b, outside := twoHosts(t, nil)
	a.DefaultVia(t, netip.MustParseAddr(outsideIP))
	client := a.pod(t, "client")
	s := loadBalancer(corev1.LoadBalancerIngress{IP: balancerIP})
	s.Spec.ClusterIPs = append(s.Spec.ClusterIPs, "fd43::10")
	ways := map[*nstest.NS][]string{
		client.NS: {webAddr, "[fd43::10]:80", nodePortAddr, balancerAddr},
		a.NS:      {webAddr, "[fd43::10]:80", nodePortAddr, balancerAddr, "127.0.0.1:30080", "[::1]:30080"},
		outside:   {nodePortAddr, "[2001:db8::1]:30080", balancerAddr},
	}
	for _, node := range []*host{a, b} {
		server := node.pod(t, "server")
		ipv6 := slice(discoveryv1.Endpoint{Addresses: []string{node.net.Addresses()["server"][1].String()}})
		a.set(s, slice(ready(server)), ipv6)
		for from, addrs := range ways {
			for _, addr := range addrs {
				wantRefused(t, from, addr)
			}
		}
		if left := a.Shell(t, "ss -Htan state syn-recv"); left != "" {
			t.Errorf("the listeners still wait for refused clients:\n%s", left)
		}
		var accepted atomic.Int32
		for _, ip := range node.net.Addresses()["server"] {
			handle(t, server.Listen(t, netip.AddrPortFrom(ip, 8080).String()), func(c net.Conn) {
				accepted.Add(1)
				_, _ = io.WriteString(c, "hello")
			})
		}
		asked := int32(0)
		for from, addrs := range ways {
			for _, addr := range addrs {
				a.update(s) // so that each client is the first
				a.set(s, slice(ready(server)), ipv6)
				wantAnswer(t, from, addr, "hello")
				asked++
			}
		}
		if got := accepted.Load(); got != asked {
			t.Errorf("the backend got %d connections for %d clients", got, asked)
		}
	}
	a.awaitMetric(t, "active_connections shop web", 0)
}

func TestHandshakesAreHeldOnlyWhileNoBackendIsKnownToListen(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	old := h.pod(t, "old")
	young := h.pod(t, "young")
	listener := serveText(t, old.NS, ":8080", "old")
	h.update(service(nil), old)
	if !h.holds(t, webAddr) {
		t.Error("a new Service is not held")
	}
	wantAnswer(t, client.NS, webAddr, "old")
	testkit.Await(t, "the Service is not held", func() bool { return !h.holds(t, webAddr) })

	h.update(service(nil), old, young)
	if h.holds(t, webAddr) {
		t.Error("the Service is held, although its old backend listens")
	}
	h.set(service(nil), slice(terminating(old), ready(young)))
	wantRefused(t, client.NS, webAddr)

	h.update(service(nil), old)
	wantAnswer(t, client.NS, webAddr, "old")
	testkit.Await(t, "the Service is not held", func() bool { return !h.holds(t, webAddr) })
	testkit.Must(t, listener.Close())
	wantReset(t, client.NS, webAddr)
	testkit.Await(t, "the Service is held again", func() bool { return h.holds(t, webAddr) })
	wantRefused(t, client.NS, webAddr)

	// Nothing would complete a handshake while the agent restarts.
	bundle := h.proxy.HandOver()
	defer bundle.Close()
	mustDial(t, client.NS, webAddr)
}

func TestHostPortIsRefusedUntilThePodListens(t *testing.T) {
	h, outside := oneHost(t, nil)
	server := h.pod(t, "server")
	h.proxy.UpdateHostPorts([]*corev1.Pod{withHostPort("server", "", 80, "")}, h.net.Addresses())
	wantRefused(t, outside, "192.0.2.1:80")
	own := serveText(t, h.NS, ":80", "node")
	wantAnswer(t, outside, "192.0.2.1:80", "node")
	testkit.Must(t, own.Close())
	server.serveNames(t)
	wantAnswer(t, outside, "192.0.2.1:80", server.saw("192.0.2.99"))
}

func TestManyFirstClientsAtOnce(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	h.update(service(nil), server)
	all := func(f func()) {
		var clients sync.WaitGroup
		for range 200 {
			clients.Go(f)
		}
		clients.Wait()
	}
	all(func() { wantRefused(t, client.NS, webAddr) })
	server.serveNames(t)
	all(func() { wantAnswer(t, client.NS, webAddr, server.saw(client.addr)) })
	h.awaitMetric(t, "active_connections shop web", 0)
}

// After a second, the listener repeats its SYN-ACK. The handshake must survive that without the help of a repeated SYN.
func TestHeldHandshakeOutlastsASlowDial(t *testing.T) {
	for family, addr := range map[string]string{"IPv4": webAddr, "IPv6": "[fd43::10]:80"} {
		t.Run(family, func(t *testing.T) {
			t.Parallel()
			h, _ := oneHost(t, nil)
			client := h.pod(t, "client")
			server := h.pod(t, "server")
			client.Shell(t, fmt.Sprintf(dropSYNs, "output", "> 0"))
			server.Shell(t, fmt.Sprintf(dropSYNs, "input", "< 2"))
			serverIPs := h.net.Addresses()["server"]
			for _, ip := range serverIPs {
				serveText(t, server.NS, netip.AddrPortFrom(ip, 8080).String(), "hello")
			}
			s := service(nil)
			s.Spec.ClusterIPs = append(s.Spec.ClusterIPs, "fd43::10")
			ipv6 := slice(discoveryv1.Endpoint{Addresses: []string{serverIPs[1].String()}})
			h.set(s, slice(ready(server)), ipv6)
			wantAnswer(t, client.NS, addr, "hello")
		})
	}
}

func TestBackendOfAVanishedClientIsReset(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	client.Shell(t, `nft 'table ip t { chain in { type filter hook input priority 0; policy drop; }; }'`)
	ended := make(chan error, 1)
	handle(t, server.Listen(t, ":8080"), func(c net.Conn) {
		_, err := io.ReadAll(c)
		ended <- err
	})
	h.update(service(nil), server)
	wantDropped(t, client.NS, webAddr)
	if err := <-ended; !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the backend got %v, want a reset", err)
	}
	h.awaitMetric(t, "active_connections shop web", 0)
}

func TestServicesWorkIfHandshakesCannotBeHeld(t *testing.T) {
	h, _ := oneHost(t, func(c *proxy.Config) {
		testkit.Must(t, c.Enter(func() error {
			other, err := nflog.Open(7200, 0)
			if err == nil {
				t.Cleanup(other.Close)
			}
			return err
		}))
	})
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	h.update(service(nil), server)
	wantReset(t, client.NS, webAddr)
	server.serveNames(t)
	wantAnswer(t, client.NS, webAddr, server.saw(client.addr))
}
