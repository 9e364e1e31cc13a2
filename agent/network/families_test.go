package network_test

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/rawip"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// families names a node's families in their order: "4", "6", "46" or "64".
type families string

// of formats the text of each family.
func (fs families) of(ipv4, ipv6 string, values ...any) (texts []string) {
	for _, f := range fs {
		texts = append(texts, fmt.Sprintf(map[rune]string{'4': ipv4, '6': ipv6}[f], values...))
	}
	return texts
}

// lan returns the addresses of a machine in the nodes' network.
func (fs families) lan(number int) dualstack.Addrs {
	return addrs(fs.of("192.0.2.%d", "2001:db8::%d", number)...)
}

// pair returns two nodes on one network, before Setup.
func (fs families) pair(t *testing.T, overlay network.Overlay) (a, b *node) {
	t.Helper()
	a = &node{NS: nstest.New(t)}
	b = &node{NS: nstest.New(t)}
	link := func(number int) []netip.Prefix { return prefixes(fs.of("192.0.2.%d/24", "2001:db8::%d/64", number)...) }
	nstest.Join(t, a.NS, "up0", link(1)[0], b.NS, "up0", link(2)[0])
	for i, n := range []*node{a, b} {
		for _, p := range link(i + 1)[1:] {
			n.Address(t, "up0", p)
		}
		n.cfg = network.Config{
			Node: fmt.Sprint("node", i+1), NodeIPs: fs.lan(i + 1), StateDir: t.TempDir(), Overlay: overlay,
			PodCIDRs:     prefixes(fs.of("10.42.%d.0/24", "fd00:42:0:%d::/64", i+1)...),
			ClusterCIDRs: prefixes(fs.of("10.42.0.0/16", "fd00:42::/48")...),
			ServiceCIDRs: prefixes(fs.of("10.43.0.0/16", "fd00:43::/112")...),
		}
	}
	return a, b
}

func (fs families) peers(t *testing.T, overlay network.Overlay) (a, b *node) {
	t.Helper()
	a, b = fs.pair(t, overlay)
	for _, n := range []*node{a, b} {
		n.setup(t)
		testkit.Must(t, n.net.SetPeers([]network.Peer{a.peer(), b.peer()}))
	}
	return a, b
}

func (n *node) dualPod(t *testing.T, uid string) (*nstest.NS, dualstack.Addrs) {
	t.Helper()
	ns, _ := n.pod(t, uid)
	return ns, n.net.Addresses()[uid]
}

func at(a netip.Addr, port uint16) string { return netip.AddrPortFrom(a, port).String() }

func TestEachFamilyOnEachPath(t *testing.T) {
	for _, fs := range []families{"6", "46", "64"} {
		for _, overlay := range []network.Overlay{network.OverlayNever, network.OverlayAlways} {
			t.Run(fmt.Sprint(fs, " ", overlay), func(t *testing.T) {
				a, b := fs.peers(t, overlay)
				client, clientAddrs := a.dualPod(t, "client")
				server, serverAddrs := b.dualPod(t, "server")
				for i := range fs {
					serveAddress(t, server, at(serverAddrs[i], 80)) // a tentative address cannot be bound
					wantAnswer(t, client, at(serverAddrs[i], 80), clientAddrs[i].String())
					wantAnswer(t, b.NS, at(serverAddrs[i], 80), b.cfg.NodeIPs[i].String())
					serveAddress(t, b.NS, at(b.cfg.NodeIPs[i], 80))
					wantAnswer(t, client, at(b.cfg.NodeIPs[i], 80), a.cfg.NodeIPs[i].String())
					_, err := ask(t, a.NS, at(serverAddrs[i], 80))
					testkit.Must(t, err)
				}
				a.net.Close()
				a.setup(t)
				if again, err := a.net.Attach(t.Context(), "client", client.Path()); err != nil || !slices.Equal(again, clientAddrs) {
					t.Errorf("after a restart: got %v, %v; want %v", again, err, clientAddrs)
				}
				testkit.Must(t, a.net.Teardown())
				if left := a.Shell(t, "ip -6 route show table all proto 72; ip -6 rule show table 7200"); left != "" {
					t.Errorf("after Teardown:\n%s", left)
				}
			})
		}
	}
}

func TestProbeJudgesEachFamily(t *testing.T) {
	t.Parallel()
	a, b := families("46").peers(t, network.OverlayAuto)
	client, clientAddrs := a.dualPod(t, "client")
	server, serverAddrs := b.dualPod(t, "server")
	serveAddress(t, server, "[::]:80")
	overlaid := func(n *node) bool { return strings.Contains(n.Shell(t, "ip -6 route show proto 72"), "vx-holt") }
	for _, n := range []*node{a, b} {
		n.Shell(t, "nft 'table netdev cloud { chain c { type filter hook ingress device up0 priority 0; ip6 saddr fd00::/8 drop; }; }'")
	}
	stop := a.run(t)
	b.run(t)
	await(t, "only IPv6 uses the overlay", func() bool { return overlaid(a) && overlaid(b) && !usesOverlay(t, a) })
	wantAnswer(t, client, at(serverAddrs[1], 80), clientAddrs[1].String())

	stop()
	b.Shell(t, "nft delete table netdev cloud")
	a.Shell(t, "nft delete table netdev cloud; ip link del vx-holt")
	a.net.Close()
	a.setup(t)
	testkit.Must(t, a.net.SetPeers([]network.Peer{b.peer()}))
	a.run(t)
	await(t, "a test passes", func() bool { return b.log.count("leaving the overlay") > 0 })
}

func TestIPv6IsRestored(t *testing.T) {
	t.Parallel()
	n, _ := families("64").peers(t, network.OverlayAlways)
	_, pod := n.pod(t, "one")
	dump := func() []string {
		out := n.Shell(t, `set +e; ip -6 rule; ip -6 route show table all proto 72; ip -6 neigh show nud permanent
			cat /proc/sys/net/ipv6/conf/all/forwarding`)
		return slices.Sorted(strings.Lines(strings.ReplaceAll(out, "linkdown ", "")))
	}
	want := dump()
	n.run(t)
	for _, fault := range []string{
		"ip -6 rule del pref 98", "ip -6 route del local default table 7200", "ip route del " + pod.String(), "ip link del vx-holt",
		"echo 0 >/proc/sys/net/ipv6/conf/all/forwarding", "ip addr del 2001:db8::1/64 dev up0; ip addr add 2001:db8::1/64 dev up0 nodad",
	} {
		n.Shell(t, fault)
		await(t, "all is back after "+fault, func() bool { return slices.Equal(want, dump()) })
	}
}

// advertise sends a router advertisement to all machines of a link.
func advertise(t *testing.T, from *nstest.NS, link string) {
	t.Helper()
	device, err := from.Links().LinkByName(link)
	testkit.Must(t, err)
	testkit.Must(t, from.Do(func() error {
		conn, err := net.ListenIP("ip6:58", nil)
		testkit.Must(t, err)
		defer conn.Close()
		raw, err := conn.SyscallConn()
		testkit.Must(t, err)
		testkit.Must(t, rawip.SetOptions(raw, rawip.Option{Level: unix.SOL_IPV6, Name: unix.IPV6_MULTICAST_HOPS, Value: 255},
			rawip.Option{Level: unix.SOL_IPV6, Name: unix.IPV6_FREEBIND, Value: 1}))
		source := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: netip.MustParseAddr("fe80::99").As16(), Ifindex: uint32(device.Attrs().Index)})
		_, _, err = conn.WriteMsgIP([]byte{134, 6: 0x10, 15: 0}, source, &net.IPAddr{IP: net.IPv6linklocalallnodes})
		return err
	}))
}

func TestAdvertisedRouteOutlivesForwarding(t *testing.T) {
	n, router := families("6").pair(t, network.OverlayAuto)
	routes := func() string { return n.Shell(t, "ip -6 route show default") }
	learn := func() bool {
		advertise(t, router.NS, "up0")
		return strings.Contains(routes(), "up0")
	}
	await(t, "the node has a default route", learn)
	n.setup(t)
	n.Shell(t, "ip -6 route del default") // fails if Setup has lost it

	n.Shell(t, "echo 2 >/proc/sys/net/ipv6/conf/default/accept_ra")
	pod, _ := n.pod(t, "one")
	advertise(t, pod, "eth0")
	await(t, "the node learns the route again", learn)
	if got := routes(); strings.Contains(got, "holt") {
		t.Errorf("a pod is the node's router:\n%s", got)
	}
}

func TestForgedIPv6SourceIsDropped(t *testing.T) {
	n, _ := families("6").peers(t, network.OverlayAuto)
	n.DefaultVia(t, netip.MustParseAddr("2001:db8::2"))
	pod, own := n.pod(t, "liar")
	_, victim := n.pod(t, "victim")
	server := n.ListenPacket(t, "[2001:db8::1]:5353")
	for _, source := range []netip.Addr{victim, netip.MustParseAddr("2001:db8:7::7"), own} {
		if source != own {
			pod.Address(t, "lo", netip.PrefixFrom(source, 128))
		}
		_, err := pod.ListenPacket(t, at(source, 4000)).WriteTo([]byte{1}, server.LocalAddr())
		testkit.Must(t, err)
	}
	_ = server.SetReadDeadline(time.Now().Add(time.Minute))
	if _, from, err := server.ReadFrom(make([]byte, 1)); err != nil || from.String() != at(own, 4000) {
		t.Errorf("got a packet from %v, %v; want only the one from %s", from, err, own)
	}
}

func TestMachineWithoutIPv6(t *testing.T) {
	const disable = "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6"
	n, peer := families("46").pair(t, network.OverlayAlways)
	n.Shell(t, disable)
	before := state(t, n.NS)
	err := n.Do(func() error {
		_, err := network.Setup(t.Context(), n.cfg, slog.New(slog.DiscardHandler))
		return err
	})
	if diff := cmp.Diff(before, state(t, n.NS)); diff != "" || !strings.Contains(fmt.Sprint(err), "disable_ipv6=0") {
		t.Errorf("dual stack: got %v, and these changes:\n%s", err, diff)
	}

	n.cfg = newNode(t, 1, "192.0.2.1").cfg
	n.setup(t)
	testkit.Must(t, n.net.SetPeers([]network.Peer{peer.peer()}))
	n.run(t)
	pod := nstest.New(t)
	pod.Shell(t, disable)
	ips, err := n.net.Attach(t.Context(), "one", pod.Path())
	testkit.Must(t, err)
	serveAddress(t, pod, ":80")
	wantAnswer(t, n.NS, at(ips[0], 80), "192.0.2.1")
}
