package firewall

import (
	"net"
	"net/netip"
	"strings"

	"github.com/google/nftables"
)

// verdict is what a rule does with a packet that it matches.
type verdict int

const (
	undecided verdict = iota
	accept
	drop // or reject
	jump
	goTo
	returnToCaller
)

// rule is the part of an nftables or iptables rule that this package understands.
type rule struct {
	handle              uint64
	comment             string
	source, destination netip.Prefix // zero matches all
	inInterface         string       // empty matches all, a final * a prefix
	conditional         bool         // it has conditions that this package does not understand
	verdict             verdict
	target              string // of jump and goTo
}

func commentPrefix(name string) string { return "holt " + name + ": " }

func (r rule) addedFor(name string) bool { return strings.HasPrefix(r.comment, commentPrefix(name)) }

// covers reports whether the rule's addresses and interface match all of the traffic.
func (r rule) covers(t Traffic) bool {
	contains := func(outer, inner netip.Prefix) bool {
		if outer.Bits() <= 0 {
			return true
		}
		return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
	}
	prefix, wildcard := strings.CutSuffix(r.inInterface, "*")
	matchesPrefix := wildcard && strings.HasPrefix(t.Interface, prefix)
	matchesInterface := r.inInterface == "" || r.inInterface == t.Interface || matchesPrefix
	return contains(r.source, t.Sources) && contains(r.destination, t.Local) && matchesInterface
}

// prefixOf builds a prefix from the first bytes of an address and their mask.
func prefixOf(family nftables.TableFamily, addr, mask []byte) netip.Prefix {
	full := make([]byte, addressSize(family))
	copy(full, addr)
	ones, size := net.IPMask(mask).Size()
	if size == 0 { // a mask with gaps covers no range
		ones = 8 * len(full)
	}
	first, _ := netip.AddrFromSlice(full)
	return netip.PrefixFrom(first, ones)
}

func addressSize(family nftables.TableFamily) int {
	if family == nftables.TableFamilyIPv6 {
		return net.IPv6len
	}
	return net.IPv4len
}

// keyword returns the family's name in nft, which is also the prefix of its iptables command.
func keyword(family nftables.TableFamily) string {
	if family == nftables.TableFamilyIPv6 {
		return "ip6"
	}
	return "ip"
}

// baseChain is a filter chain on the input or the forward hook.
type baseChain struct {
	name       string
	family     nftables.TableFamily // of the packets for which the rules were read
	input      bool
	dropPolicy bool              // in iptables-legacy the policy is the last rule instead
	table      map[string][]rule // all chains of its table
	nft        *nftables.Chain   // nil in iptables-legacy
}

func (c baseChain) String() string {
	switch {
	case c.nft == nil:
		return c.iptables() + " " + c.name
	case c.nft.Table.Family == nftables.TableFamilyINet:
		return "inet " + c.nft.Table.Name + " " + c.name
	}
	return keyword(c.family) + " " + c.nft.Table.Name + " " + c.name
}

// iptables returns the variant of iptables that manages the chain. It is empty for a native nftables chain.
func (c baseChain) iptables() string {
	switch {
	case c.nft == nil:
		return keyword(c.family) + "tables-legacy"
	case c.nft.Table.Family == c.family && c.nft.Table.Name == "filter" && (c.name == "INPUT" || c.name == "FORWARD"):
		return keyword(c.family) + "tables"
	}
	return ""
}

// evaluate returns accept, drop, or undecided if a typical packet of the traffic reaches the chain's policy.
// Rules with further conditions are exceptions and are skipped. A conditional return is taken, because it guards a
// drop of unusual packets, as in ufw-not-local.
func (c baseChain) evaluate(t Traffic) verdict {
	if !c.input {
		t.Local = netip.Prefix{}
	}
	visited := map[string]bool{}
	var walk func(chain string) verdict
	walk = func(chain string) verdict {
		if visited[chain] {
			return undecided
		}
		visited[chain] = true
		for _, r := range c.table[chain] {
			if r.addedFor(t.Name) || !r.covers(t) {
				continue
			}
			returnsFromSubchain := r.verdict == returnToCaller && chain != c.name
			if r.conditional && !returnsFromSubchain {
				continue
			}
			switch r.verdict {
			case accept, drop:
				return r.verdict
			case returnToCaller:
				return undecided
			case jump, goTo:
				if v := walk(r.target); v != undecided || r.verdict == goTo {
					return v
				}
			}
		}
		return undecided
	}
	return walk(c.name)
}
