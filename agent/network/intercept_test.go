package network_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/rawip"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// intercepting is a node whose listener answers with the address that was dialled. A program of the node listens on
// port 80 of all addresses. The node and a machine outside are each other's default route.
type intercepting struct {
	*node
	fs       families
	listener net.Listener
	clients  map[string]*nstest.NS
}

func forEachFamily(t *testing.T, test func(*testing.T, intercepting)) {
	for _, fs := range []families{"4", "6"} {
		t.Run(string(fs), func(t *testing.T) {
			t.Parallel()
			a, outside := fs.pair(t, network.OverlayNever)
			a.DefaultVia(t, fs.lan(2)[0])
			outside.DefaultVia(t, fs.lan(1)[0])
			a.setup(t)
			pod, _ := a.pod(t, "client")
			n := intercepting{node: a, fs: fs, clients: map[string]*nstest.NS{"pod": pod, "node": a.NS, "outside": outside.NS}}
			serveAddress(t, a.NS, at(dualstack.Unspecified(fs.lan(1)[0]), 80))
			config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
				return rawip.SetOptions(raw, rawip.Option{Level: unix.SOL_IP, Name: unix.IP_TRANSPARENT, Value: 1})
			}}
			config.SetMultipathTCP(false)
			address := n.destination("127.0.0.72:4000", "[::1]:4000")
			testkit.Must(t, a.Do(func() (err error) {
				n.listener, err = config.Listen(t.Context(), "tcp", address.String())
				return err
			}))
			t.Cleanup(func() { _ = n.listener.Close() })
			go func() {
				for c, err := n.listener.Accept(); err == nil; c, err = n.listener.Accept() {
					_, _ = io.WriteString(c, c.LocalAddr().String())
					_ = c.Close()
				}
			}()
			testkit.Must(t, a.net.SetListeners(address, address))
			test(t, n)
		})
	}
}

func (n intercepting) destination(ipv4, ipv6 string) netip.AddrPort {
	return netip.MustParseAddrPort(n.fs.of(ipv4, ipv6)[0])
}

func (n intercepting) intercept(t *testing.T, to netip.AddrPort) {
	t.Helper()
	testkit.Must(t, n.net.Intercept(unix.IPPROTO_TCP, []netip.AddrPort{to}, nil))
}

func (n intercepting) expose(t *testing.T, to netip.AddrPort, sources ...string) {
	t.Helper()
	testkit.Must(t, n.net.Expose(unix.IPPROTO_TCP, map[netip.AddrPort][]netip.Prefix{to: prefixes(sources...)}, nil))
}

// stopListening takes effect at once. After Close, another test's child would keep the socket listening until its exec.
func (n intercepting) stopListening(t *testing.T) {
	t.Helper()
	raw, err := n.listener.(*net.TCPListener).SyscallConn()
	testkit.Must(t, err)
	testkit.Must(t, raw.Control(func(fd uintptr) { err = unix.Shutdown(int(fd), unix.SHUT_RD) }))
	testkit.Must(t, err)
}

// wantServed expects an answer for all clients but the named ones, which must meet silence.
func (n intercepting) wantServed(t *testing.T, to netip.AddrPort, dropped ...string) {
	t.Helper()
	for name, client := range n.clients {
		if !slices.Contains(dropped, name) {
			wantAnswer(t, client, to.String(), to.String())
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, err := client.Dial(ctx, "tcp", to.String())
		cancel()
		if failure, ok := errors.AsType[net.Error](err); !ok || !failure.Timeout() {
			t.Errorf("%s to %s: got %v, want silence", name, to, err)
		}
	}
}

func (n intercepting) wantRefused(t *testing.T, to netip.AddrPort) {
	t.Helper()
	for name, client := range n.clients {
		if got, err := ask(t, client, to.String()); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("%s to %s: got %q, %v; want a refusal", name, to, got, err)
		}
	}
}

// passRun waits for a whole pass of Run. The pass compares the tables if another program has made a transaction.
func passRun(t *testing.T, n *node) {
	t.Helper()
	for range 2 {
		before := n.log.count("local routes")
		n.Shell(t, "ip route del unreachable "+n.cfg.PodCIDRs[0].String())
		await(t, "the route is restored", func() bool { return n.log.count("local routes") > before })
	}
}

func TestAddressThatTheNodeLacks(t *testing.T) {
	t.Parallel()
	forEachFamily(t, func(t *testing.T, n intercepting) {
		to := n.destination("203.0.113.7:80", "[2001:db8:7::7]:80")
		n.expose(t, to)
		n.wantRefused(t, to)
		n.intercept(t, to)
		n.wantServed(t, to)
		testkit.Must(t, n.net.Reserve([]netip.Addr{to.Addr()}, nil))
		n.wantServed(t, to)
		n.wantRefused(t, netip.AddrPortFrom(to.Addr(), 81))
		n.stopListening(t)
		n.wantRefused(t, to)

		// Intercepted but not exposed, as a foreign hostIP is, the address belongs to the machine that has it.
		testkit.Must(t, n.net.Reserve(nil, []netip.Addr{to.Addr()}))
		testkit.Must(t, n.net.Expose(unix.IPPROTO_TCP, nil, []netip.AddrPort{to}))
		n.clients["outside"].Address(t, "lo", netip.PrefixFrom(to.Addr(), to.Addr().BitLen()))
		serveAddress(t, n.clients["outside"], to.String())
		wantAnswer(t, n.clients["pod"], to.String(), n.cfg.NodeIPs.String())
	})
}

func TestSourceRanges(t *testing.T) {
	t.Parallel()
	forEachFamily(t, func(t *testing.T, n intercepting) {
		for _, to := range []netip.AddrPort{n.destination("203.0.113.7:80", "[2001:db8:7::7]:80"), netip.AddrPortFrom(n.cfg.NodeIPs[0], 90)} {
			n.intercept(t, to)
			n.expose(t, to, "10.42.1.9/24", "10.42.0.0/16", "fd00:42::/48", "fd00:42:0:1::/64", "fd00:42::/48")
			n.wantServed(t, to, "outside", "node")
			n.expose(t, to, "0.0.0.0/0", "::/0")
			n.wantServed(t, to)
			n.expose(t, to, n.fs.of("::/0", "0.0.0.0/0")...)
			n.wantServed(t, to, "outside", "node", "pod")
			n.expose(t, to)
			n.wantServed(t, to)
			n.expose(t, to, "192.0.2.2/32", "2001:db8::2/128")
			n.wantServed(t, to, "pod", "node")
		}
		n.Shell(t, "nft add table inet other")
		stop := n.run(t)
		passRun(t, n.node)
		stop()
		if got := n.log.count("the configuration was restored"); got != 2 || n.log.count("nftables table") > 0 {
			t.Errorf("%d repairs, want only the two of the route", got)
		}
		n.Shell(t, `saved=$(nft list ruleset); nft flush ruleset; echo "$saved" | nft -f -`)
	})
}

func TestLocalDestinations(t *testing.T) {
	forEachFamily(t, func(t *testing.T, n intercepting) {
		n.intercept(t, n.destination("0.0.0.0:90", "[::]:90"))
		n.wantServed(t, netip.AddrPortFrom(n.cfg.NodeIPs[0], 90))

		before := n.Shell(t, "ip route show table all proto 72")
		harmful := prefixes(slices.Concat(n.fs.of("10.42.7.0/24", "fd00:42:0:7::/64"), n.fs.of("192.0.2.2/31", "2001:db8::2/127"),
			n.fs.of("127.0.0.0/8", "fe80::/64"))...)
		err := n.net.SetServiceRanges(append(harmful, prefixes("10.44.0.0/24", "fd00:44::/112")...), n.fs.lan(2))
		if err == nil || strings.Count(err.Error(), "delete its ServiceCIDR") != len(harmful) || len(n.net.ServiceRanges()) != 2 {
			t.Fatalf("got %v, and the ranges %s", err, n.net.ServiceRanges())
		}
		for _, r := range n.net.ServiceRanges() {
			to := netip.AddrPortFrom(r.Addr().Next(), 80)
			n.wantRefused(t, to)
			n.intercept(t, to)
			n.wantServed(t, to)
		}
		testkit.Must(t, n.net.SetServiceRanges(nil, nil))
		if after := n.Shell(t, "ip route show table all proto 72"); after != before {
			t.Errorf("before:\n%s\nafter the ranges are gone:\n%s", before, after)
		}
	})
}

func TestServicesBehindADropPolicy(t *testing.T) {
	forEachFamily(t, func(t *testing.T, n intercepting) {
		tool := "I=" + n.fs.of("iptables-nft", "ip6tables-nft")[0]
		n.Shell(t, tool+"; $I -P INPUT DROP; $I -P FORWARD DROP; $I -A INPUT -p 58 -j ACCEPT")
		to := n.destination("203.0.113.7:80", "[2001:db8:7::7]:80")
		n.expose(t, to)
		n.intercept(t, to)
		n.run(t)
		await(t, "the chains are opened", func() bool { return n.log.count("added rules") > 0 })
		n.wantServed(t, to, "outside", "node")
		n.Shell(t, tool+"; $I -S | grep 'mark 0x1000/0x1000'")
	})
}

func TestOwnTransactionsCauseNoComparison(t *testing.T) {
	t.Parallel()
	n := oneNode(t)
	n.setup(t)
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "second"}
	write := func() error {
		return n.net.Transact(func(c *nftables.Conn) error {
			c.AddTable(table)
			return nil
		})
	}
	var comparisons atomic.Int32
	n.net.KeepTable(table.Name, func(read *nftables.Conn) (bool, error) {
		comparisons.Add(1)
		if _, err := read.ListTableOfFamily(table.Name, table.Family); err == nil {
			return false, nil
		}
		return true, write()
	})
	n.run(t)
	testkit.Must(t, write())
	testkit.Must(t, write()) // has no effect
	testkit.Must(t, n.net.Intercept(unix.IPPROTO_TCP, []netip.AddrPort{netip.MustParseAddrPort("10.43.0.1:443")}, nil))
	passRun(t, n)
	if got := comparisons.Load(); got != 0 {
		t.Errorf("%d comparisons", got)
	}
	n.Shell(t, "nft delete table inet second")
	await(t, "the table is restored", func() bool { return n.log.count("nftables table second") > 0 })
}
