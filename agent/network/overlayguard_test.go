package network_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestTheOverlayTakesPacketsOnlyFromNodes(t *testing.T) {
	a, b := twoNodes(t)
	a.cfg.Overlay = network.OverlayAlways
	a.cfg.MTU = 1400
	b.cfg.Overlay = network.OverlayAlways
	for _, n := range []*node{a, b} {
		n.net.Close()
		n.setup(t)
		testkit.Must(t, n.net.SetPeers([]network.Peer{a.peer(), b.peer()}))
	}
	a.net.Close()
	a.setup(t) // a restarted agent that reaches no server keeps its peers
	server, serverAddr := a.pod(t, "server")
	client, clientAddr := b.pod(t, "client")
	serveAddress(t, server, ":8080")
	wantAnswer(t, client, serverAddr.String()+":8080", clientAddr.String())
	if link := server.Shell(t, "ip link show eth0"); !strings.Contains(link, "mtu 1350 ") {
		t.Errorf("the pod's link ignores the configured MTU: %s", link)
	}

	outsider := nstest.New(t)
	nstest.Join(t, a.NS, "public", netip.MustParsePrefix("203.0.113.1/24"), outsider, "eth0", netip.MustParsePrefix("203.0.113.9/24"))
	outsider.Shell(t, fmt.Sprintf("ip address add %s/32 dev lo", b.cfg.NodeIPs[0]))
	received := func() string { return a.Shell(t, "grep vx-holt /proc/net/dev | awk '{print $3}'") }
	a.Shell(t, "sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.public.rp_filter=0")
	b.Shell(t, "ip link del vx-holt") // from here on, only the intruders send
	before := received()
	for _, intruder := range []struct {
		ns       *nstest.NS
		from, to string
	}{
		{outsider, "203.0.113.9", "203.0.113.1"},
		{outsider, b.cfg.NodeIPs[0].String(), "203.0.113.1"},
		{client, clientAddr.String(), a.cfg.NodeIPs[0].String()},
	} {
		sendVXLAN(t, intruder.ns, intruder.from, intruder.to)
		if after := received(); after != before {
			t.Fatalf("the overlay has taken a packet from %s", intruder.from)
		}
	}
	sendVXLAN(t, b.NS, b.cfg.NodeIPs[0].String(), a.cfg.NodeIPs[0].String())
	await(t, "the overlay takes the same packet from a node", func() bool { return received() != before })
}

// sendVXLAN sends an empty broadcast frame with Holt's ID.
func sendVXLAN(t *testing.T, ns *nstest.NS, from, to string) {
	packet := append([]byte{8, 0, 0, 0, 0, 0, 72, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0, 0, 1, 0x88, 0xb6}, make([]byte, 50)...)
	_, err := ns.ListenPacket(t, from+":0").WriteTo(packet, &net.UDPAddr{IP: net.ParseIP(to), Port: ports.VXLAN})
	testkit.Must(t, err)
}
