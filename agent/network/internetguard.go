package network

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/firewall"
)

// A node forwards packets. Another customer on a provider's network could therefore use it as a router, to reach pods, cluster IPs
// and the private network behind it. The internet routes no private destination, so the table drops such packets from strangers.

// PublicLink is a link that has a public address in one IP family.
type PublicLink struct {
	Name   string
	IsIPv6 bool
}

// FindPublicLinks returns the public links in the network namespace of the calling thread.
func FindPublicLinks() (links []PublicLink, err error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	for _, link := range interfaces {
		if isPodLink(link.Name) || link.Flags&net.FlagLoopback != 0 {
			continue
		}
		addrs, err := link.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list the addresses of %s: %w", link.Name, err)
		}
		for _, addr := range addrs {
			ip, _ := netip.AddrFromSlice(addr.(*net.IPNet).IP) // the zero address is not public
			found := PublicLink{Name: link.Name, IsIPv6: ip.Unmap().Is6()}
			if dualstack.IsPublic(ip) && !slices.Contains(links, found) {
				links = append(links, found)
			}
		}
	}
	return links, nil
}

// addInternetGuard adds the chain for the public links of one family, and returns the rules that lead to it. They must come
// before NAT, which gives private destinations to the replies that pods get.
func (l *layout) addInternetGuard(rs *ruleset, like netip.Addr) []rule {
	isOfOtherFamily := func(link PublicLink) bool { return link.IsIPv6 != like.Is6() }
	links := slices.DeleteFunc(slices.Clone(l.publicLinks), isOfOtherFamily)
	if len(links) == 0 {
		return nil
	}
	var (
		family  = firewall.MatchFamily(like)
		leave   = verdict(expr.VerdictReturn, "")
		drop    = verdict(expr.VerdictDrop, "")
		private = inFamily(dualstack.PrivateRanges, like)
	)
	stranger := rs.chain(nameFor("to_private", like))
	for _, r := range slices.Concat(private, inFamily(l.podRanges, like)) {
		stranger.add("from "+r.String(), family, firewall.MatchSource(is, r), leave)
	}
	isNode := &expr.Lookup{SourceRegister: 1, SetName: nameFor(nodesSet, like)}
	stranger.add("from a node", family, []expr.Any{firewall.LoadSource(like, 1), isNode}, leave)
	for _, r := range inFamily(l.serviceRanges, like) {
		stranger.add("to the Services in "+r.String(), matchTo(r), drop)
	}
	stranger.add("through this node", matchNotLocal(), drop) // a floating IP may be translated to a private address of the node

	guard := rs.chain(nameFor("from_internet", like))
	for _, r := range private {
		guard.add("to "+r.String(), matchTo(r), stranger.goTo())
	}
	var prerouting chain
	for _, link := range links {
		fromLink := firewall.MatchInterface(expr.MetaKeyIIFNAME, link.Name)
		prerouting.add(guard.header.Name+" on "+link.Name, family, fromLink, guard.jump())
	}
	return prerouting.rules
}

func inFamily(ranges []netip.Prefix, like netip.Addr) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(ranges), func(r netip.Prefix) bool { return r.Addr().Is4() != like.Is4() })
}

// previousPublicPeers returns the public addresses to which the previous agent has routed pod subnets.
func previousPublicPeers(n *node) (addrs []netip.Addr, err error) {
	rs, err := listRoutes(n)
	for _, route := range rs.have {
		gateway, _ := netip.AddrFromSlice(route.Gw) // the zero address is not public
		if dualstack.IsPublic(gateway) {
			addrs = append(addrs, gateway.Unmap())
		}
	}
	return addrs, err
}
