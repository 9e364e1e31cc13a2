package network_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

var (
	clusterCIDR = prefixes("10.42.0.0/16")
	serviceCIDR = prefixes("10.43.0.0/16")
)

func addrs(texts ...string) (all []netip.Addr) {
	for _, text := range texts {
		all = append(all, netip.MustParseAddr(text))
	}
	return all
}

var prefixes = dualstack.ValidPrefixes

// node is a host of the test: a namespace, and its pods' network.
type node struct {
	*nstest.NS
	cfg network.Config
	net *network.Network
	log lines
}

func newNode(t *testing.T, number int, ip string) *node {
	t.Helper()
	return &node{NS: nstest.New(t), cfg: network.Config{
		Node:         fmt.Sprintf("node%d", number),
		NodeIPs:      addrs(ip),
		PodCIDRs:     prefixes(fmt.Sprintf("10.42.%d.0/24", number)),
		ClusterCIDRs: clusterCIDR, ServiceCIDRs: serviceCIDR, StateDir: t.TempDir(), Overlay: network.OverlayAuto,
	}}
}

func (n *node) setup(t *testing.T) {
	t.Helper()
	err := n.Do(func() (err error) {
		n.net, err = network.Setup(t.Context(), n.cfg, slog.New(slog.NewTextHandler(io.MultiWriter(&n.log, t.Output()), nil)))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.net.Close)
}

// run calls Run until the test ends, or until stop.
func (n *node) run(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var task sync.WaitGroup
	task.Go(func() {
		if err := n.net.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	stop = func() {
		cancel()
		task.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// lines is a log that a test can read while it is written.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick := time.Tick(50 * time.Millisecond)
	deadline := time.Now().Add(time.Minute)
	for ; !holds(); <-tick {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

func (n *node) peer() network.Peer {
	return network.Peer{Node: n.cfg.Node, NodeIPs: n.cfg.NodeIPs, PodCIDRs: n.cfg.PodCIDRs, Overlay: n.cfg.Overlay}
}

func (n *node) pod(t *testing.T, uid string) (*nstest.NS, netip.Addr) {
	t.Helper()
	ns := nstest.New(t)
	addr, err := n.net.Attach(t.Context(), uid, ns.Path())
	if err != nil {
		t.Fatal(err)
	}
	return ns, addr[0]
}

// oneNode is a node alone, with its uplink to nowhere.
func oneNode(t *testing.T) *node {
	t.Helper()
	n := newNode(t, 1, "192.0.2.1")
	nstest.Join(t, n.NS, "up0", netip.MustParsePrefix("192.0.2.1/24"), nstest.New(t), "far", netip.MustParsePrefix("192.0.2.9/24"))
	return n
}

func twoNodes(t *testing.T) (a, b *node) {
	t.Helper()
	a = newNode(t, 1, "192.0.2.1")
	b = newNode(t, 2, "192.0.2.2")
	nstest.Join(t, a.NS, "up0", netip.MustParsePrefix("192.0.2.1/24"), b.NS, "up0", netip.MustParsePrefix("192.0.2.2/24"))
	a.setup(t)
	b.setup(t)
	return a, b
}

// serveAddress answers every connection with the address that it came from.
func serveAddress(t *testing.T, ns *nstest.NS, addr string) {
	t.Helper()
	l := ns.Listen(t, addr)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
			_, _ = io.WriteString(c, host)
			_ = c.Close()
		}
	}()
}

func ask(t *testing.T, ns *nstest.NS, addr string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	c, err := ns.Dial(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	got, err := io.ReadAll(c)
	return string(got), err
}

func wantAnswer(t *testing.T, ns *nstest.NS, addr, want string) {
	t.Helper()
	got, err := ask(t, ns, addr)
	if err != nil || got != want {
		t.Errorf("asking %s: got %q, %v; want %q", addr, got, err, want)
	}
}

// state is all that Setup and Attach may leave in a namespace.
func state(t *testing.T, ns *nstest.NS) []string {
	t.Helper()
	var out []string
	links, err := ns.Links().LinkList()
	if err != nil {
		t.Fatal(err)
	}
	names := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
		out = append(out, "link "+l.Attrs().Name)
	}
	routes, err := ns.Links().RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range routes {
		out = append(out, fmt.Sprintf("route %v dev %s via %v src %v type %d table %d", r.Dst, names[r.LinkIndex], r.Gw, r.Src, r.Type, r.Table))
	}
	rules, err := ns.Links().RuleList(netlink.FAMILY_V4)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rules {
		out = append(out, fmt.Sprintf("rule %d mark %d table %d", r.Priority, r.Mark, r.Table))
	}
	fd, err := netns.GetFromPath(ns.Path())
	if err != nil {
		t.Fatal(err)
	}
	defer fd.Close()
	c, err := nftables.New(nftables.WithNetNSFd(int(fd)))
	if err != nil {
		t.Fatal(err)
	}
	tables, err := c.ListTables()
	if err != nil {
		t.Fatal(err)
	}
	for _, tab := range tables {
		out = append(out, "table "+tab.Name)
	}
	sort.Strings(out)
	return out
}
