package localcluster

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/firewall"
)

// dropLeaving drops what the machine would forward from the bridge to another link.
func dropLeaving(conn *nftables.Conn, table *nftables.Table, bridge string) {
	chain := conn.AddChain(&nftables.Chain{Name: "offline", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter})
	add := func(link expr.MetaKey, kind expr.VerdictKind) {
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: append(firewall.MatchInterface(link, bridge), &expr.Verdict{Kind: kind})})
	}
	add(expr.MetaKeyOIFNAME, expr.VerdictAccept)
	add(expr.MetaKeyIIFNAME, expr.VerdictDrop)
}

// blockResolvers makes a host's own DNS queries fail immediately instead of timing out. Programs on the host read the
// machine's resolv.conf, so these are the name servers to block.
func blockResolvers(inside *netlink.Handle) error {
	conf, err := machineResolvConf(resolvConfSources)
	if err != nil {
		return fmt.Errorf("blocking the machine's resolvers: %w", err)
	}
	for line := range strings.Lines(string(conf)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "nameserver" {
			continue
		}
		// An address that does not parse is not IPv4, so it is skipped.
		if addr, _ := netip.ParseAddr(fields[1]); addr.Is4() { // the machine does not route the hosts' IPv6
			unreachable := &netlink.Route{Type: unix.RTN_UNREACHABLE, Dst: ipv4(addr, addr.BitLen()).IPNet}
			if err := inside.RouteReplace(unreachable); err != nil {
				return fmt.Errorf("blocking the machine's resolver %s: %w", addr, err)
			}
		}
	}
	return nil
}
