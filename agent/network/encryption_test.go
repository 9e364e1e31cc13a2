package network_test

import (
	"bytes"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// encrypt gives a node a key, and returns the node as its peers see it.
func encrypt(t *testing.T, n *node) network.Peer {
	t.Helper()
	key, err := wireguard.LoadKey(filepath.Join(n.cfg.StateDir, "key"))
	testkit.Must(t, err)
	n.cfg.WireGuardKey = key
	p := n.peer()
	p.WireGuard = wireguard.Identity{PublicKey: key.PublicKey(), Endpoint: netip.AddrPortFrom(p.NodeIPs[0], ports.WireGuard)}.String()
	return p
}

// routedNodes puts a router between two nodes. It forwards only WireGuard, and counts the rest.
func routedNodes(t *testing.T, ipv6 bool) (a, b *node, router *nstest.NS) {
	t.Helper()
	router = nstest.New(t)
	router.Shell(t, fmt.Sprintf(`sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
		nft 'add table inet r; add chain inet r c { type filter hook prerouting priority 0; }
			add rule inet r c udp dport %[1]d accept; add rule inet r c udp sport %[1]d accept
			add rule inet r c meta l4proto { tcp, udp } counter drop'`, ports.WireGuard))
	format := map[bool]string{false: "198.18.%d.%d/24", true: "2001:db8:%d::%d/64"}[ipv6]
	var nodes []*node
	for i := 1; i <= 2; i++ {
		own := netip.MustParsePrefix(fmt.Sprintf(format, i, 2))
		gateway := netip.MustParsePrefix(fmt.Sprintf(format, i, 1))
		n := newNode(t, i, own.Addr().String())
		if ipv6 {
			n.cfg.PodCIDRs = prefixes(fmt.Sprintf("fd42:0:0:%d::/64", i))
			n.cfg.ClusterCIDRs = prefixes("fd42::/48")
			n.cfg.ServiceCIDRs = prefixes("fd43::/112")
		}
		nstest.Join(t, n.NS, "up0", own, router, fmt.Sprint("to", i), gateway)
		n.DefaultVia(t, gateway.Addr())
		nodes = append(nodes, n)
	}
	return nodes[0], nodes[1], router
}

// awaitAnswer allows for WireGuard's pause of five seconds after two handshakes have crossed.
func awaitAnswer(t *testing.T, from *nstest.NS, to string, want netip.Addr) {
	t.Helper()
	await(t, to+" answers", func() bool {
		got, _ := ask(t, from, to)
		return got == want.String()
	})
}

// Not parallel: the child process of another test could hold the link while the agent starts again.
func TestWireGuardCarriesPodsThroughNAT(t *testing.T) {
	for _, ipv6 := range []bool{false, true} {
		t.Run(fmt.Sprint("ipv6=", ipv6), func(t *testing.T) {
			public, hidden, router := routedNodes(t, ipv6)
			router.Shell(t, `nft 'add chain inet r n { type nat hook postrouting priority 100; }; add rule inet r n iifname to2 masquerade random
				insert rule inet r c iifname to1 meta l4proto udp ct state new drop'`)
			peers := []network.Peer{encrypt(t, public), encrypt(t, hidden)}
			for _, n := range []*node{public, hidden, public} { // the last call must keep the endpoint that was learned
				if n.net == nil {
					n.setup(t)
				}
				testkit.Must(t, n.net.SetPeers(peers))
			}
			t.Log(public.Shell(t, "ip -d link show "+wireguard.Link))
			client, clientAddr := public.pod(t, "client")
			server, serverAddr := hidden.pod(t, "server")
			to := netip.AddrPortFrom(serverAddr, 8080).String()
			serveAddress(t, server, to)
			awaitAnswer(t, client, to, clientAddr)
			wantAnswer(t, public.NS, to, public.cfg.PodCIDRs[0].Addr().String())
			wantBulk(t, client, server, netip.AddrPortFrom(serverAddr, 9090).String())

			hidden.net.Close()
			if routes := hidden.Shell(t, "ip route; ip -6 route"); !strings.Contains(routes, "dev "+wireguard.Link) {
				t.Errorf("the routes went with the agent:\n%s", routes)
			}
			hidden.setup(t)
			testkit.Must(t, hidden.net.SetPeers(peers))
			awaitAnswer(t, client, to, clientAddr)

			hidden.Shell(t, "ip link del "+wireguard.Link)
			if _, err := ask(t, hidden.NS, netip.AddrPortFrom(clientAddr, 80).String()); err == nil {
				t.Error("a pod answered without the link")
			}
			hidden.run(t)
			awaitAnswer(t, client, to, clientAddr)
			if rules := router.Shell(t, "nft list chain inet r c"); !strings.Contains(rules, "packets 0 ") {
				t.Errorf("the router saw plain packets:\n%s", rules)
			}
		})
	}
}

// The peer would notice the lost session only after 15 s of unanswered packets.
func TestWireGuardRenewsSessionsAfterARestart(t *testing.T) {
	a, b := twoNodes(t)
	peers := []network.Peer{encrypt(t, a), encrypt(t, b)}
	restart := func(n *node) {
		n.net.Close()
		n.setup(t)
		testkit.Must(t, n.net.SetPeers(peers))
	}
	restart(a)
	restart(b)
	client, clientAddr := a.pod(t, "client")
	server, serverAddr := b.pod(t, "server")
	to := netip.AddrPortFrom(serverAddr, 8080).String()
	serveAddress(t, server, to)
	awaitAnswer(t, client, to, clientAddr)
	const initiation = "@th,64,8 1"
	b.Shell(t, fmt.Sprintf(`nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }
		add rule inet t c udp dport %d %s drop'`, ports.WireGuard, initiation))
	<-time.After(50 * time.Millisecond) // WireGuard ignores handshakes that follow each other more closely
	restart(b)
	awaitAnswer(t, client, to, clientAddr)
}

// Both nodes start without any routes, as after a reboot.
func TestATrialCutsOffNoPair(t *testing.T) {
	a, b := twoNodes(t)
	b.Shell(t, fmt.Sprintf(`nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }
		add rule inet t c udp dport %d drop'`, ports.WireGuard))
	nodes := []*node{a, b}
	var peers []network.Peer
	for _, n := range nodes {
		p := encrypt(t, n)
		p.Offer = p.WireGuard
		p.WireGuard = ""
		peers = append(peers, p)
		n.cfg.WireGuardOnDemand = true
		n.net.Close()
		n.setup(t)
	}
	for _, n := range nodes {
		n.net.SetEncryption(nodenet.EncryptAlways, "first")
		testkit.Must(t, n.net.SetPeers(peers))
		n.run(t)
	}
	client, clientAddr := a.pod(t, "client")
	server, serverAddr := b.pod(t, "server")
	to := netip.AddrPortFrom(serverAddr, 8080).String()
	serveAddress(t, server, to)
	wantAnswer(t, client, to, clientAddr.String())
	for _, n := range nodes {
		passed := n.net.PassedTrial()
		problem := n.net.PathProblems().Unencrypted
		if passed != "" || problem == "" {
			t.Errorf("without a handshake, %s has passed the trial %q, and reports %q", n.cfg.Node, passed, problem)
		}
	}

	b.Shell(t, "nft delete table inet t")
	for _, n := range nodes {
		await(t, n.cfg.Node+" passes the trial", func() bool { return n.net.PassedTrial() == "first" })
	}
	if route := a.Shell(t, "ip route get "+serverAddr.String()); !strings.Contains(route, wireguard.Link) {
		t.Errorf("after the trial, the route is %s", route)
	}
	awaitAnswer(t, client, to, clientAddr)

	a.net.SetEncryption(nodenet.EncryptAlways, "second")
	if a.net.PassedTrial() == "second" {
		t.Error("a trial was passed before its peers were known")
	}
}

func wantBulk(t *testing.T, client, server *nstest.NS, addr string) {
	t.Helper()
	sent := bytes.Repeat([]byte("0123456789"), 100_000)
	l := server.Listen(t, addr)
	go func() {
		if c, err := l.Accept(); err == nil {
			c.Write(sent)
			c.Close()
		}
	}()
	c, err := client.Dial(t.Context(), "tcp", addr)
	testkit.Must(t, err)
	defer c.Close()
	testkit.Must(t, c.SetDeadline(time.Now().Add(time.Minute)))
	if got, err := io.ReadAll(c); !bytes.Equal(got, sent) {
		t.Errorf("got %d of %d bytes: %v", len(got), len(sent), err)
	}
}

func TestWireGuardWithOtherPeers(t *testing.T) {
	n := oneNode(t)
	n.setup(t)
	before := state(t, n.NS)
	var warnings []string
	n.cfg.Warn = func(reason, _ string) { warnings = append(warnings, reason) }
	self := encrypt(t, n)
	n.setup(t)
	peer := network.Peer{Node: "peer", NodeIPs: addrs("192.0.2.9"), PodCIDRs: prefixes("10.42.9.0/24")}
	for annotation, want := range map[string]string{"garbage": wireguard.Annotation, self.WireGuard: "has the WireGuard key of"} {
		peer.WireGuard = ""
		testkit.Must(t, n.net.SetPeers([]network.Peer{peer}))
		if routes := n.Shell(t, "ip route"); !strings.Contains(routes, "10.42.9.0/24 via 192.0.2.9") || len(warnings) != 1 {
			t.Errorf("a peer without WireGuard: warnings %q, routes:\n%s", warnings, routes)
		}
		peer.WireGuard = annotation
		err := n.net.SetPeers([]network.Peer{peer})
		if routes := n.Shell(t, "ip route"); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(routes, "10.42.9.0") {
			t.Errorf("%q: %v, routes:\n%s", annotation, err, routes)
		}
	}
	n.net.Close()
	n.cfg.WireGuardKey = wireguard.Key{}
	n.setup(t)
	if diff := cmp.Diff(before, state(t, n.NS)); diff != "" {
		t.Errorf("with WireGuard off again (-before +after):\n%s", diff)
	}
}
