package network_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/testkit"
)

// Only one node of each pair has --mtu, and the other must obey it too.
func TestPodsLearnTheSmallerMTUOfAPeer(t *testing.T) {
	// The values are above 1280, because some kernels do not learn a smaller path MTU, and allow fragments instead.
	for way, want := range map[string]string{"direct": "mtu 1400", "overlay": "mtu 1350", "wireguard": "mtu 1320"} {
		t.Run(way, func(t *testing.T) {
			a, b := twoNodes(t)
			b.cfg.MTU = 1400
			var peers []network.Peer
			for _, n := range []*node{a, b} {
				if way == "overlay" {
					n.cfg.Overlay = network.OverlayAlways
				}
				peer := n.peer()
				if way == "wireguard" {
					peer = encrypt(t, n)
				}
				peer.MTU = n.cfg.MTU
				peers = append(peers, peer)
				n.net.Close()
				n.setup(t)
			}
			testkit.Must(t, a.net.SetPeers(peers))
			client, _ := a.pod(t, "client")
			target := b.cfg.PodCIDRs[0].Addr().Next()
			conn, err := client.Dial(t.Context(), "udp", netip.AddrPortFrom(target, 9).String())
			testkit.Must(t, err)
			defer conn.Close()
			_, err = conn.Write(make([]byte, 1380))
			testkit.Must(t, err)
			if route := client.Shell(t, "ip route get "+target.String()); !strings.Contains(route, want) {
				t.Errorf("after a large packet, the pod's route is %q, want %s", route, want)
			}
		})
	}
}
