package sctp

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/firewall"
)

const is, isNot = expr.CmpOpEq, expr.CmpOpNeq

var table = &nftables.Table{Family: nftables.TableFamilyINet, Name: "holt-sctp"}

type chain struct {
	header *nftables.Chain
	rules  [][]expr.Any
}

func newChain(name string) *chain { return &chain{header: &nftables.Chain{Name: name, Table: table}} }

// natChain passes SCTP packets to another chain.
func natChain(name string, hook *nftables.ChainHook, priority *nftables.ChainPriority, to *chain) *chain {
	c := newChain(name)
	c.header.Type, c.header.Hooknum, c.header.Priority = nftables.ChainTypeNAT, hook, priority
	c.add(matchSCTP(), goTo(to))
	return c
}

func (c *chain) add(parts ...[]expr.Any) { c.rules = append(c.rules, slices.Concat(parts...)) }

// ruleset returns the chains, each after the chains that it refers to. Cluster IPs are matched first, so that an
// externalIP cannot take one over.
func ruleset(services []service) (chains []*chain) {
	if len(services) == 0 {
		return nil
	}
	internal, external, masquerade := newChain("cluster_ips"), newChain("external"), newChain("sources")
	for i, s := range services {
		all, here := balance(fmt.Sprint("all_", i), s.all, s.sticky), balance(fmt.Sprint("here_", i), s.here, s.sticky)
		chains = append(chains, all, here)
		for _, f := range s.frontends {
			if f.external {
				external.addFrontend(f, s.subnet, all, here)
			} else {
				internal.addFrontend(f, s.subnet, all, here)
			}
		}
		masquerade.addMasquerade(s)
	}
	internal.add(goTo(external))
	return append(chains, external, internal, masquerade,
		natChain("prerouting", nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest, internal),
		natChain("output", nftables.ChainHookOutput, nftables.ChainPriorityNATDest, internal),
		natChain("postrouting", nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource, masquerade))
}

// balance translates to one of the backends. Without a backend it drops, so that no association is tracked untranslated.
func balance(name string, backends []netip.AddrPort, sticky bool) *chain {
	c := newChain(name)
	for i, b := range backends {
		family, offsetSource, size := uint32(unix.NFPROTO_IPV4), uint32(12), uint32(b.Addr().BitLen()/8)
		if b.Addr().Is6() {
			family, offsetSource = unix.NFPROTO_IPV6, 8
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

func (c *chain) addFrontend(f frontend, subnet netip.Prefix, all, here *chain) {
	match := matchDestination(f.at)
	if f.ifOwn || f.at.Addr().IsUnspecified() {
		match = append(match, &expr.Fib{Register: 1, FlagDADDR: true, ResultADDRTYPE: true}, equals(unix.RTN_LOCAL))
	}
	serve := func(from []expr.Any) {
		if !f.local {
			c.add(match, from, goTo(all))
			return
		}
		if f.external { // the external policy does not hold for the node and its pods
			c.add(match, from, firewall.MatchSource(is, subnet), goTo(all))
			c.add(match, from, matchFromNode(), goTo(all))
		}
		c.add(match, from, goTo(here))
	}
	if len(f.sources) == 0 {
		serve(nil)
		return
	}
	for _, text := range f.sources {
		if p, err := netip.ParsePrefix(text); err == nil && p.Addr().Is4() == f.at.Addr().Is4() {
			serve(firewall.MatchSource(is, p.Masked()))
		}
	}
	c.add(match, drop())
}

// addMasquerade hides the client where the backend's answers would bypass this node.
func (c *chain) addMasquerade(s service) {
	const translated = 0x20 // IPS_DST_NAT
	hide := []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeySTATUS},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(translated), Xor: make([]byte, 4)},
		equals(translated), &expr.Masq{}}
	for _, b := range slices.Concat(s.all, s.here) {
		client := firewall.MatchSource(isNot, s.subnet)
		if s.subnet.Contains(b.Addr()) {
			client = firewall.MatchSource(is, single(b.Addr())) // the pod reaches itself
		}
		c.add(matchDestination(b), client, hide)
	}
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
