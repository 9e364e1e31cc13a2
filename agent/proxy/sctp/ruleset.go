package sctp

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/firewall"
)

const (
	is    = expr.CmpOpEq
	isNot = expr.CmpOpNeq
)

var table = &nftables.Table{Family: nftables.TableFamilyINet, Name: "holt-sctp"}

type chain struct {
	header *nftables.Chain
	rules  [][]expr.Any
}

func newChain(name string) *chain { return &chain{header: &nftables.Chain{Name: name, Table: table}} }

// natChain passes SCTP packets to another chain.
func natChain(name string, hook *nftables.ChainHook, priority *nftables.ChainPriority, to *chain) *chain {
	c := newChain(name)
	c.header.Type = nftables.ChainTypeNAT
	c.header.Hooknum = hook
	c.header.Priority = priority
	c.add(matchSCTP(), goTo(to))
	return c
}

func (c *chain) add(parts ...[]expr.Any) { c.rules = append(c.rules, slices.Concat(parts...)) }

// ruleset returns the chains, each after the chains that it refers to.
func ruleset(routes []Route, subnets dualstack.Prefixes) (chains []*chain) {
	if len(routes) == 0 {
		return nil
	}
	destinations := newChain("destinations")
	masquerade := newChain("sources")
	var backends []netip.AddrPort
	for i, r := range routes {
		outside := balance(fmt.Sprint("outside_", i), r.Backends, r.Sticky)
		inside := balance(fmt.Sprint("inside_", i), r.Inside, r.Sticky)
		chains = append(chains, outside, inside)
		backends = append(append(backends, r.Backends...), r.Inside...)
		destinations.addRoute(r, subnets.For(r.To.Addr()), outside, inside)
	}
	slices.SortFunc(backends, netip.AddrPort.Compare)
	for _, b := range slices.Compact(backends) {
		masquerade.addMasquerade(b, subnets.For(b.Addr()))
	}
	return append(chains, destinations, masquerade,
		natChain("prerouting", nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest, destinations),
		natChain("output", nftables.ChainHookOutput, nftables.ChainPriorityNATDest, destinations),
		natChain("postrouting", nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource, masquerade))
}

// balance returns a chain that applies DNAT to one of the backends. Without a backend it drops the packet, so that
// conntrack does not record an untranslated association.
func balance(name string, backends []netip.AddrPort, sticky bool) *chain {
	c := newChain(name)
	for i, b := range backends {
		family := uint32(unix.NFPROTO_IPV4)
		offsetSource := uint32(12)
		size := uint32(b.Addr().BitLen() / 8)
		if b.Addr().Is6() {
			family = unix.NFPROTO_IPV6
			offsetSource = 8
		}
		choose := []expr.Any{&expr.Numgen{Register: 1, Type: unix.NFT_NG_RANDOM, Modulus: uint32(len(backends) - i)}, equals(0)}
		if sticky {
			choose = []expr.Any{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offsetSource, Len: size},
				&expr.Hash{SourceRegister: 1, DestRegister: 1, Length: size, Modulus: uint32(len(backends)), Seed: 1, Type: expr.HashTypeJenkins},
				equals(uint32(i))}
		}
		c.add(firewall.MatchFamily(b.Addr()), matchSCTP(), choose, []expr.Any{
			&expr.Immediate{Register: 1, Data: b.Addr().AsSlice()},
			&expr.Immediate{Register: 2, Data: binaryutil.BigEndian.PutUint16(b.Port())},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: family, RegAddrMin: 1, RegProtoMin: 2}})
	}
	c.add(drop())
	return c
}

func (c *chain) addRoute(r Route, subnet netip.Prefix, outside, inside *chain) {
	match := matchDestination(r.To)
	if r.IfLocal {
		match = append(match, &expr.Fib{Register: 1, FlagDADDR: true, ResultADDRTYPE: true}, equals(unix.RTN_LOCAL))
	}
	serve := func(from []expr.Any) {
		c.add(match, from, firewall.MatchSource(is, subnet), goTo(inside))
		c.add(match, from, matchFromNode(), goTo(inside))
		c.add(match, from, goTo(outside))
	}
	if len(r.Sources) == 0 {
		serve(nil)
		return
	}
	for _, p := range r.Sources {
		if p.Addr().Is4() == r.To.Addr().Is4() {
			serve(firewall.MatchSource(is, p))
		}
	}
	c.add(match, drop())
}

// addMasquerade masquerades the client in the cases where the backend's replies would otherwise bypass this node.
func (c *chain) addMasquerade(backend netip.AddrPort, subnet netip.Prefix) {
	const translated = 0x20 // IPS_DST_NAT
	hide := []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeySTATUS},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(translated), Xor: make([]byte, 4)},
		equals(translated), &expr.Masq{}}
	client := firewall.MatchSource(isNot, subnet)
	if subnet.Contains(backend.Addr()) {
		client = firewall.MatchSource(is, single(backend.Addr())) // the pod reaches itself
	}
	c.add(matchDestination(backend), client, hide)
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

func equals(v uint32) expr.Any {
	return &expr.Cmp{Op: is, Register: 1, Data: binaryutil.NativeEndian.PutUint32(v)}
}

func matchSCTP() []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, &expr.Cmp{Op: is, Register: 1, Data: []byte{unix.IPPROTO_SCTP}}}
}

func matchFromNode() []expr.Any {
	return []expr.Any{&expr.Fib{Register: 1, FlagSADDR: true, ResultADDRTYPE: true}, equals(unix.RTN_LOCAL)}
}

// matchDestination matches the family, the port, and the address unless that is unspecified.
func matchDestination(to netip.AddrPort) []expr.Any {
	match := append(firewall.MatchFamily(to.Addr()),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Cmp{Op: is, Register: 1, Data: binaryutil.BigEndian.PutUint16(to.Port())})
	if to.Addr().IsUnspecified() {
		return match
	}
	return append(match, firewall.MatchDestination(is, single(to.Addr()))...)
}

func goTo(c *chain) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: c.header.Name}}
}

func drop() []expr.Any { return []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}} }
