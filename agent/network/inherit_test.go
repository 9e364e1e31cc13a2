package network_test

import (
	"net/netip"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestTheEarlierTableServesUntilTakeOver(t *testing.T) {
	t.Parallel()
	forEachFamily(t, func(t *testing.T, n intercepting) {
		further := prefixes(n.fs.of("10.44.0.0/16", "fd00:44::/112")...)
		listener := netip.MustParseAddrPort(n.listener.Addr().String())
		kept := netip.AddrPortFrom(further[0].Addr().Next(), 80)
		deleted := netip.AddrPortFrom(n.cfg.NodeIPs[0], 30000)
		serveKept := func() {
			testkit.Must(t, n.net.SetListeners(listener, listener))
			testkit.Must(t, n.net.SetServiceRanges(further, nil))
			n.intercept(t, kept)
		}
		serveKept()
		n.intercept(t, deleted)

		n.cfg.Inherit = true
		n.setup(t)
		n.wantServed(t, kept)
		serveKept()
		n.wantServed(t, deleted)
		testkit.Must(t, n.net.TakeOver())
		n.wantServed(t, kept)
		n.wantRefused(t, deleted)

		n.Shell(t, "nft flush ruleset")
		n.setup(t)
		serveKept()
		n.wantServed(t, kept)
	})
}
