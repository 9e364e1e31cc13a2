package network_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/testkit"
)

func usesOverlay(t *testing.T, n *node) bool {
	t.Helper()
	return strings.Contains(n.Shell(t, "ip route"), "vx-holt")
}

func TestProbeFindsANetworkThatDropsPodAddresses(t *testing.T) {
	t.Parallel()
	for _, checked := range []string{"saddr", "daddr"} {
		t.Run(checked, func(t *testing.T) {
			t.Parallel()
			a, b := twoNodes(t)
			client, clientAddr := a.pod(t, "client")
			server, serverAddr := b.pod(t, "server")
			serveAddress(t, server, ":8080")
			peers := []network.Peer{a.peer(), b.peer()}
			for _, n := range []*node{a, b} {
				n.Shell(t, `nft 'add table netdev cloud; add chain netdev cloud check { type filter hook ingress device up0 priority 0; }'
					nft add rule netdev cloud check ip `+checked+` != 192.0.2.0/24 drop`)
				testkit.Must(t, n.net.SetPeers(peers))
			}
			stop := a.run(t)
			b.run(t)
			await(t, "both nodes use the overlay", func() bool { return usesOverlay(t, a) && usesOverlay(t, b) })
			wantAnswer(t, client, serverAddr.String()+":8080", clientAddr.String())

			restart := func() {
				a.net.Close()
				a.setup(t)
				testkit.Must(t, a.net.SetPeers(peers))
			}
			stop()
			restart()
			if !usesOverlay(t, a) {
				t.Fatal("a restart of the agent forgot the result")
			}

			// The check is switched off, and one node boots again.
			b.Shell(t, "nft delete table netdev cloud")
			a.Shell(t, "nft delete table netdev cloud; ip link del vx-holt")
			restart()
			a.run(t)
			await(t, "the other node leaves the overlay", func() bool { return b.log.count("leaving the overlay") > 0 })
			await(t, "both nodes agree", func() bool { return usesOverlay(t, a) == usesOverlay(t, b) })
			wantAnswer(t, client, serverAddr.String()+":8080", clientAddr.String())
		})
	}
}

func TestSettingsOfBothNodesDecide(t *testing.T) {
	const (
		auto   = network.OverlayAuto
		always = network.OverlayAlways
		never  = network.OverlayNever
		old    = ""
	)
	for own, peers := range map[network.Overlay]map[network.Overlay]bool{
		auto:   {auto: false, always: true, never: false, old: false},
		always: {auto: true, always: true, never: false, old: false},
		never:  {auto: false, always: false, never: false, old: false},
	} {
		n := oneNode(t)
		n.DefaultVia(t, netip.MustParseAddr("192.0.2.9"))
		n.cfg.Overlay = own
		n.setup(t)
		for setting, want := range peers {
			peer := network.Peer{Node: "peer", NodeIPs: addrs("192.0.2.9"), PodCIDRs: prefixes("10.42.9.0/24"), Overlay: setting}
			testkit.Must(t, n.net.SetPeers([]network.Peer{peer}))
			if got := usesOverlay(t, n); got != want {
				t.Errorf("%q with %q on one network: overlay is %t", own, setting, got)
			}
			peer.NodeIPs = addrs("198.51.100.9")
			want = own != never && setting != never
			if err := n.net.SetPeers([]network.Peer{peer}); (err == nil) != want || usesOverlay(t, n) != want {
				t.Errorf("%q with %q behind a router: got %v, want overlay %t", own, setting, err, want)
			}
		}
	}
}

// BGP without IPv4 addresses on its links makes such routes.
func TestPeerBehindAnIPv6NextHop(t *testing.T) {
	n := oneNode(t)
	n.Shell(t, "sysctl -qw net.ipv6.conf.up0.disable_ipv6=0; ip route add 198.51.100.0/24 via inet6 fe80::9 dev up0")
	n.setup(t)
	testkit.Must(t, n.net.SetPeers([]network.Peer{{Node: "peer", NodeIPs: addrs("198.51.100.9"), PodCIDRs: prefixes("10.42.9.0/24")}}))
	if !usesOverlay(t, n) {
		t.Error("the node does not use the overlay")
	}
}

// Without Run, only a dump could find the route and the neighbour that the test removes.
func TestAChangeOfOnePeerTouchesNoOtherPeer(t *testing.T) {
	a, _ := twoNodes(t)
	peer := func(i int) network.Peer {
		return network.Peer{Node: fmt.Sprint(i), NodeIPs: addrs(fmt.Sprint("192.0.2.", i)),
			PodCIDRs: prefixes(fmt.Sprintf("10.42.%d.0/24", i)), Overlay: network.OverlayAlways}
	}
	if err := a.net.SetPeers([]network.Peer{peer(7), peer(8)}); err != nil {
		t.Fatal(err)
	}
	a.Shell(t, "ip route del 10.42.7.0/24 && ip neigh del 10.42.7.0 dev vx-holt")
	if err := a.net.SetPeers([]network.Peer{peer(7), peer(9)}); err != nil {
		t.Fatal(err)
	}
	got := a.Shell(t, "ip route; ip neigh")
	for subnet, want := range map[string]int{"10.42.7.0": 0, "10.42.8.0": 0, "10.42.9.0": 3} {
		if strings.Count(got, subnet) != want {
			t.Errorf("want %s %d times in:\n%s", subnet, want, got)
		}
	}
}
