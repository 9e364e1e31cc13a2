package network

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/firewall"
)

const tableName = "holt"

var table = &nftables.Table{Family: nftables.TableFamilyINet, Name: tableName}

// chain is a chain of the table with its rules.
type chain struct {
	header *nftables.Chain
	rules  []rule
}

// rule is one nftables rule. filter.intact recognizes it in the kernel's table by its comment.
type rule struct {
	comment string
	exprs   []expr.Any
}

// layout is all that the table's rules depend on.
type layout struct {
	stacks        []stack
	publicLinks   []PublicLink
	podRanges     []netip.Prefix
	serviceRanges []netip.Prefix
	listeners     map[int][2]netip.AddrPort // the TCP and the UDP listener of each family; absent while there is no proxy
	holdGroup     uint16                    // zero while no proxy reads held packets
	missGroup     uint16                    // zero while no proxy counts rejected connections
	// external enables the rules for exposed and reserved addresses. They are left out until the first such address
	// appears, so that packets do not pay for rules that cannot match.
	external bool
}

// ruleset collects the table's chains. A chain comes before the chains that jump to it.
type ruleset []*chain

func (rs *ruleset) chain(name string) *chain {
	*rs = append(*rs, &chain{header: &nftables.Chain{Name: name, Table: table}})
	return (*rs)[len(*rs)-1]
}

func (rs *ruleset) base(name string, kind nftables.ChainType, hook *nftables.ChainHook, priority nftables.ChainPriority) *chain {
	c := rs.chain(name)
	c.header.Type = kind
	c.header.Hooknum = hook
	c.header.Priority = &priority
	return c
}

func (c *chain) add(comment string, parts ...[]expr.Any) {
	c.rules = append(c.rules, rule{comment, slices.Concat(parts...)})
}

func (c *chain) jump() []expr.Any { return verdict(expr.VerdictJump, c.header.Name) }

func (c *chain) goTo() []expr.Any { return verdict(expr.VerdictGoto, c.header.Name) }

func (l *layout) chains() ruleset {
	var rs ruleset
	l.addRaw(&rs)
	l.addInterception(&rs)
	l.addRefusal(&rs)
	l.addMetadataGuard(&rs)
	nat := rs.base("postrouting", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, *nftables.ChainPriorityNATSource)
	for _, r := range l.podRanges {
		nat.add("no NAT to the pods in "+r.String(), matchTo(r), verdict(expr.VerdictAccept, ""))
	}
	for _, s := range l.stacks {
		nat.add(s.subnet.String()+" to the outside", firewall.MatchFamily(s.nodeIP), firewall.MatchSource(is, s.subnet),
			firewall.MatchSource(isNot, single(s.subnet.Addr())), // the source of probes
			[]expr.Any{&expr.Masq{}})
	}
	return rs
}

func matchTo(r netip.Prefix) []expr.Any {
	return slices.Concat(firewall.MatchFamily(r.Addr()), firewall.MatchDestination(is, r))
}

// addRaw adds the rules that come before connection tracking.
func (l *layout) addRaw(rs *ruleset) {
	const (
		routerAdvertisement = 134
		redirect            = 137
	)
	drop := verdict(expr.VerdictDrop, "")
	ipv6 := rs.chain("from_pod6")
	if slices.ContainsFunc(l.stacks, func(s stack) bool { return s.nodeIP.Is6() }) {
		ipv6.add("a pod is no router", matchICMPv6(routerAdvertisement), drop)
		ipv6.add("a pod redirects nothing", matchICMPv6(redirect), drop)
		ipv6.add("link-local sources serve neighbour discovery", firewall.MatchFamily(netip.IPv6Unspecified()),
			firewall.MatchSource(is, netip.MustParsePrefix("fe80::/10")), matchProtocol(isNot, unix.IPPROTO_ICMPV6), drop)
	} else {
		ipv6.add("the cluster has no IPv6", drop)
	}
	overlayGuard := rs.chain("from_overlay")
	var fromInternet []rule
	for _, s := range l.stacks {
		fromInternet = append(fromInternet, l.addInternetGuard(rs, s.nodeIP)...)
	}
	in := rs.base("raw_prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityRaw)
	in.rules = fromInternet
	out := rs.base("raw_output", nftables.ChainTypeRoute, nftables.ChainHookOutput, *nftables.ChainPriorityRaw)
	fromPod := firewall.MatchInterface(expr.MetaKeyIIFNAME, linkPrefix+"*")
	in.add("IPv6 of pods", firewall.MatchFamily(netip.IPv6Unspecified()), fromPod, ipv6.jump())
	in.add("forged sources", fromPod, dropWithoutReversePath())
	l.addOverlayGuard(overlayGuard, in, fromPod)
	// A service range is local, so Docker's NAT would send its port 443 to any container that publishes 443. Untracked
	// packets skip NAT. SCTP stays tracked, because SCTP Services rely on NAT.
	notrack := append(matchProtocol(isNot, unix.IPPROTO_SCTP), &expr.Notrack{})
	for _, r := range l.serviceRanges {
		in.add("no NAT to "+r.String(), matchTo(r), notrack)
		out.add("no NAT to "+r.String(), matchTo(r), notrack)
		out.add("no NAT from "+r.String(), firewall.MatchFamily(r.Addr()), firewall.MatchSource(is, r), notrack)
	}
	l.addHold(in, out)
}

// addInterception adds the rules that give packets to the proxy.
func (l *layout) addInterception(rs *ruleset) {
	var rules []rule
	for _, s := range l.stacks {
		rules = append(rules, l.interceptFamily(rs, s.nodeIP)...)
	}
	// This chain must run after NAT. Otherwise a reply to a masqueraded pod could be mistaken for traffic to a host port.
	prerouting := rs.base("prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest+10)
	prerouting.rules = rules
}

// interceptFamily adds the chains of one family, and returns its rules for the prerouting chain.
func (l *layout) interceptFamily(rs *ruleset, like netip.Addr) []rule {
	var (
		family   = firewall.MatchFamily(like)
		tcp      = matchProtocol(is, unix.IPPROTO_TCP)
		proxied  = slices.Concat(family, matchSet(is, proxiedSet, like))
		leave    = verdict(expr.VerdictReturn, "")
		restrict = slices.Concat(family, matchSet(is, restrictedSet, like), matchSet(isNot, allowedSet, like), verdict(expr.VerdictDrop, ""))
	)
	proxy := rs.chain(nameFor("proxy", like))
	if at, ok := l.listeners[familyOf(like)]; ok {
		proxy.add("TCP to "+at[0].String(), tcp, tproxy(at[0]), deliverLocally())
		proxy.add("UDP to "+at[1].String(), matchProtocol(is, unix.IPPROTO_UDP), tproxy(at[1]), deliverLocally())
	}
	service := rs.chain(nameFor("to_service", like))
	service.add("Services with backends", proxied, proxy.goTo())
	service.add("Services with all ports", family, matchAllPorts(proxiedSet, like), proxy.goTo())
	node := rs.chain(nameFor("to_node", like))
	node.add("a hostIP that the node does not have", matchNotLocal(), leave)
	node.add("the node's own sockets come first", matchNoNodePort(), matchTransparent(0), leave)
	node.add("source ranges", restrict)
	node.add("ports of the node", proxy.goTo())

	var pre chain
	// A SYN may find a socket in TIME_WAIT, and must still go to the listener.
	pre.add("the proxy's connections", family, tcp, matchFlags(isNot, syn), matchTransparent(1), deliverLocally())
	for _, r := range l.serviceRanges {
		if r.Addr().Is4() == like.Is4() {
			pre.add("Services in "+r.String(), matchTo(r), service.goTo())
		}
	}
	if l.external {
		external := rs.chain(nameFor("to_external", like))
		external.add("source ranges", restrict)
		external.add("only the listener's packets keep the mark", setMark(LocalMark, 0), service.goTo())
		pre.add("load balancers and external IPs", family, matchSet(is, exposedSet, like), matchNotLocal(), external.goTo())
	}
	pre.add("node ports and host ports", proxied, node.jump())
	pre.add("ports on all addresses", family, matchWildcard(like), node.jump())
	pre.add("the proxy's UDP flows and ICMP errors", family, matchProtocol(isNot, unix.IPPROTO_TCP), matchTransparent(1), deliverLocally())
	return pre.rules
}

// addRefusal adds the rules for packets to Services that the proxy did not get, and for the node's own packets to exposed
// destinations.
func (l *layout) addRefusal(rs *ruleset) {
	refuse := rs.chain("refuse")
	refuse.add("TCP", matchProtocol(is, unix.IPPROTO_TCP), []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}})
	refuse.add("all else but ICMP", matchProtocol(isNot, unix.IPPROTO_ICMP), matchProtocol(isNot, unix.IPPROTO_ICMPV6),
		[]expr.Any{&expr.Reject{Type: unix.NFT_REJECT_ICMPX_UNREACH, Code: unix.NFT_REJECT_ICMPX_PORT_UNREACH}})
	priority := *nftables.ChainPriorityFilter - 10
	input := rs.base("input", nftables.ChainTypeFilter, nftables.ChainHookInput, priority)
	for _, r := range l.serviceRanges {
		if l.missGroup != 0 {
			input.add("count the misses in "+r.String(), firewall.MatchMark(LocalMark, 0), matchTo(r), logMisses(l.missGroup))
		}
		input.add("no such Service in "+r.String(), firewall.MatchMark(LocalMark, 0), matchTo(r), refuse.goTo())
	}
	if !l.external {
		return
	}
	discard := rs.chain("discard")
	discard.add("tell the client", refuse.jump())
	discard.add("ICMP", verdict(expr.VerdictDrop, ""))
	forward := rs.base("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, priority)
	output := rs.base("output", nftables.ChainTypeRoute, nftables.ChainHookOutput, priority)
	for _, s := range l.stacks {
		family := firewall.MatchFamily(s.nodeIP)
		exposed := matchSet(is, exposedSet, s.nodeIP)
		reserved := matchSet(is, reservedSet, s.nodeIP)
		forward.add("no backend", family, exposed, refuse.goTo())
		forward.add("no such port", family, reserved, discard.goTo())
		// The kernel sends no ICMP error from an address that it lacks, so the input chain cannot refuse UDP.
		output.add("no UDP backend", family, matchProtocol(is, unix.IPPROTO_UDP), exposed, matchSet(isNot, proxiedSet, s.nodeIP),
			matchNotLocal(), refuse.goTo())
		output.add("back to prerouting", family, exposed, matchNotLocal(), setMark(bothMarks, bothMarks), verdict(expr.VerdictAccept, ""))
		output.add("no such port", family, reserved, matchNotLocal(), discard.goTo())
		input.add("no backend", firewall.MatchMark(bothMarks, loopMark), family, exposed, matchNotLocal(), refuse.goTo())
	}
}
