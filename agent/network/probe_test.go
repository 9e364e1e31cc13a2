package network

import (
	"net/netip"
	"testing"
	"time"
)

func TestOnlyRepeatedEvidenceChangesTheResult(t *testing.T) {
	// Each letter is one probe: it (p)asses, (f)ails, passes with (r)eordered messages, or meets (s)ilence.
	messages := map[rune][]probeKind{'p': {probeTest, probeAnswer}, 'f': {probeAnswer, probeAnswer}, 'r': {probeAnswer, probeTest}}
	for probes, want := range map[string]bool{
		"pppppp": false, "rrrrrr": false, "ssssss": false, "ffffpffff": false, "fffff": true, "fffffsss": true, "fffffp": false,
	} {
		peer := remoteSubnet{peer: &Peer{Node: "peer"}, nodeIP: netip.MustParseAddr("192.0.2.2")}
		var pr prober
		pr.setPeers([]remoteSubnet{peer})
		now := time.Now()
		send := func(netip.Addr, probeKind) {}
		for _, probe := range probes {
			now = now.Add(probeInterval)
			pr.sendDue(send, now)
			for _, kind := range messages[probe] {
				pr.handle(send, peer.nodeIP, kind, now)
			}
		}
		if got := pr.isFiltered(peer); got != want {
			t.Errorf("%s: filtered is %t", probes, got)
		}
	}
}
