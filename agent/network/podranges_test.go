package network_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestPodsOfAnAddedRangeKeepTheirAddressesBehindADropPolicy(t *testing.T) {
	t.Parallel()
	both := prefixes("10.42.0.0/16", "10.44.0.0/16")
	a := newNode(t, 1, "192.0.2.1")
	b := newNode(t, 2, "192.0.2.2")
	b.cfg.PodCIDRs = prefixes("10.44.0.0/24")
	b.cfg.ClusterCIDRs = both
	nstest.Join(t, a.NS, "up0", netip.MustParsePrefix("192.0.2.1/24"), b.NS, "up0", netip.MustParsePrefix("192.0.2.2/24"))
	a.Shell(t, "iptables-nft -P FORWARD DROP")
	a.setup(t)
	b.setup(t)
	a.run(t)
	b.run(t)
	peers := []network.Peer{a.peer(), b.peer()}
	if err := a.net.SetPeers(peers); err == nil {
		t.Error("a subnet of an unknown range is routed")
	}
	for _, bad := range [][]string{{"10.44.0.0/16"}, {"10.42.0.0/16", "192.0.2.0/24"}, {"10.42.0.0/15"}, {"10.42.0.0/16", "fd00::/48"}} {
		if changed, err := a.net.SetPodRanges(prefixes(bad...)); changed || err == nil {
			t.Errorf("the ranges %s are taken", bad)
		}
	}
	_, err := a.net.SetPodRanges(both)
	testkit.Must(t, err)
	testkit.Must(t, a.net.SetPeers(peers))
	testkit.Must(t, b.net.SetPeers(peers))
	await(t, "the firewall is open for the range", func() bool { return strings.Contains(a.Shell(t, "iptables-nft -S"), "-s 10.44.0.0/16") })
	pod1, addr1 := a.pod(t, "one")
	pod2, addr2 := b.pod(t, "two")
	serveAddress(t, pod1, ":8080")
	serveAddress(t, pod2, ":8080")
	wantAnswer(t, pod1, addr2.String()+":8080", addr1.String())
	wantAnswer(t, pod2, addr1.String()+":8080", addr2.String())
	if err := a.net.SetServiceRanges(prefixes("10.44.1.0/24"), nil); err == nil {
		t.Error("a service range captures pods of the added range")
	}
}
