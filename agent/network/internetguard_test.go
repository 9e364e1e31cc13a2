package network_test

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestAStrangerCannotUseTheNodeAsARouter(t *testing.T) {
	n := newNode(t, 1, "192.0.2.1")
	peer := newNode(t, 2, "192.0.2.2")
	stranger := nstest.New(t)
	private := nstest.New(t)
	nstest.Join(t, n.NS, "up0", netip.MustParsePrefix("192.0.2.1/24"), peer.NS, "up0", netip.MustParsePrefix("192.0.2.2/24"))
	nstest.Join(t, n.NS, "up1", netip.MustParsePrefix("198.51.100.1/24"), stranger, "up0", netip.MustParsePrefix("198.51.100.9/24"))
	nstest.Join(t, n.NS, "lan", netip.MustParsePrefix("10.0.0.1/24"), private, "lan", netip.MustParsePrefix("10.0.0.9/24"))
	stranger.DefaultVia(t, netip.MustParseAddr("198.51.100.1"))
	private.DefaultVia(t, netip.MustParseAddr("10.0.0.1"))
	testkit.Must(t, n.Do(func() (err error) {
		n.cfg.PublicLinks, err = network.FindPublicLinks()
		return err
	}))
	if diff := cmp.Diff([]network.PublicLink{{Name: "up0"}, {Name: "up1"}}, n.cfg.PublicLinks); diff != "" {
		t.Fatalf("the public links (-want +got):\n%s", diff)
	}
	for _, node := range []*node{n, peer} {
		node.setup(t)
		testkit.Must(t, node.net.SetPeers([]network.Peer{n.peer(), peer.peer()}))
	}
	pod, podAddr := n.pod(t, "pod")
	peersPod, peersPodAddr := peer.pod(t, "peer's pod")

	wantDropped(t, stranger, pod, private, podAddr)
	wantDropped(t, stranger, private, pod, netip.MustParseAddr("10.0.0.9"))
	wantDropped(t, stranger, n.NS, private, netip.MustParseAddr("10.43.0.5"))

	for _, ns := range []*nstest.NS{pod, stranger, n.NS} {
		serveAddress(t, ns, ":8080")
	}
	wantAnswer(t, stranger, "198.51.100.1:8080", "198.51.100.9")
	wantAnswer(t, pod, "198.51.100.9:8080", "198.51.100.1")
	wantAnswer(t, private, podAddr.String()+":8080", "10.0.0.9")
	wantAnswer(t, peersPod, podAddr.String()+":8080", peersPodAddr.String())
	wantAnswer(t, peer.NS, podAddr.String()+":8080", "192.0.2.2")
	n.setup(t) // the next agent does not know its peers yet
	wantAnswer(t, peer.NS, podAddr.String()+":8080", "192.0.2.2")
}

// wantDropped sends an echo request from the stranger, and then one from a friend. Only the second may reach the receiver.
func wantDropped(t *testing.T, stranger, receiver, friend *nstest.NS, to netip.Addr) {
	t.Helper()
	var listener net.PacketConn
	testkit.Must(t, receiver.Do(func() (err error) {
		listener, err = net.ListenPacket("ip4:icmp", to.String())
		return err
	}))
	defer listener.Close()
	echoRequest := []byte{8, 0, 0xf7, 0xff, 0, 0, 0, 0}
	for _, sender := range []*nstest.NS{stranger, friend} {
		conn, err := sender.Dial(t.Context(), "ip4:icmp", to.String())
		testkit.Must(t, err)
		_, err = conn.Write(echoRequest)
		testkit.Must(t, err)
		testkit.Must(t, conn.Close())
	}
	testkit.Must(t, listener.SetReadDeadline(time.Now().Add(10*time.Second)))
	_, from, err := listener.ReadFrom(make([]byte, 100))
	testkit.Must(t, err)
	if from.String() == "198.51.100.9" {
		t.Errorf("the stranger has reached %s", to)
	}
}
