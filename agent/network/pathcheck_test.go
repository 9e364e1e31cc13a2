package network

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/dualstack"
)

func TestTheSuggestedMTUIsOneThatWireGuardCanUse(t *testing.T) {
	v4 := netip.MustParseAddr("198.51.100.1")
	v6 := netip.MustParseAddr("2001:db8::1")
	peer := &Peer{Node: "far", MTU: 1500}
	for _, tc := range []struct {
		ips     dualstack.Addrs
		linkMTU int // with --mtu=1280
		want    string
	}{
		{dualstack.Addrs{v4}, 1200, "an MTU of 1280 works"},
		{dualstack.Addrs{v4, v6}, 1280, "even with an MTU of 1360"},
	} {
		machine := &node{ips: tc.ips}
		if got := machine.wireGuardMTU(1280); got != tc.linkMTU {
			t.Errorf("with the addresses %s, the link gets the MTU %d, want %d", tc.ips, got, tc.linkMTU)
		}
		subnet := remoteSubnet{owner: peer, peer: peer, prefix: netip.MustParsePrefix("10.42.1.0/24")}
		c := checkedPath{subnet: subnet, way: encryptedPath, mtu: 1500, headers: 80, minPayload: machine.minLinkMTU()}
		answered := map[ping]bool{{c.address(), smallProbe}: true, c.probe(1280): true}
		if _, message := c.judge(answered); !strings.Contains(message, tc.want) {
			t.Errorf("with the addresses %s: %s", tc.ips, message)
		}
	}
}
