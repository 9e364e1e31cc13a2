package network

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/firewall"
)

// holdTable is apart from the main table, which the next agent replaces before it knows the Services.
var holdTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: "holt-restart"}

// Hold drops the first packet of TCP connections to the proxy, so that clients send it again instead of being refused.
// With udp it drops datagrams too. The kernel ends that after limit, unless an agent calls Release before.
func (n *Network) Hold(limit time.Duration, udp bool) error {
	f := n.filter
	f.mu.Lock()
	defer f.mu.Unlock()
	return n.tables.transact(func(c *nftables.Conn) error {
		deleteHoldTable(c)
		c.AddTable(holdTable)
		for _, s := range f.sets {
			if s.name != proxiedSet && s.name != exposedSet {
				continue
			}
			held := set{header: &nftables.Set{Table: holdTable, Name: s.header.Name, ID: s.header.ID, KeyType: s.header.KeyType,
				HasTimeout: true, Timeout: limit}}
			if err := errors.Join(c.AddSet(held.header, nil), held.queue(c.SetAddElements, slices.Collect(maps.Keys(s.elements)))); err != nil {
				return err
			}
		}
		header := c.AddChain(&nftables.Chain{Name: "prerouting", Table: holdTable, Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(*nftables.ChainPriorityNATDest + 5)})
		for _, r := range f.layout.holdRules(udp) {
			c.AddRule(&nftables.Rule{Table: holdTable, Chain: header, Exprs: r.exprs})
		}
		return nil
	})
}

// Release ends the Hold of an earlier agent, if there is one.
func (n *Network) Release() error {
	return n.tables.transact(func(c *nftables.Conn) error {
		deleteHoldTable(c)
		return nil
	})
}

func deleteHoldTable(c *nftables.Conn) {
	c.AddTable(holdTable) // deleting a missing table is an error
	c.DelTable(holdTable)
}

// holdRules select the same destinations as interceptFamily.
func (l *layout) holdRules(udp bool) []rule {
	var c chain
	pass, drop := verdict(expr.VerdictAccept, ""), verdict(expr.VerdictDrop, "")
	c.add("open connections", matchProtocol(is, unix.IPPROTO_TCP), matchNotSYN(), pass)
	if !udp {
		c.add("datagrams", matchProtocol(isNot, unix.IPPROTO_TCP), pass)
	}
	for _, r := range l.serviceRanges {
		c.add("Services", matchTo(r), matchSet(is, proxiedSet, r.Addr()), drop)
	}
	for _, s := range l.stacks {
		family := firewall.MatchFamily(s.nodeIP)
		c.add("load balancers and external IPs", family, matchSet(is, exposedSet, s.nodeIP), matchNotLocal(), drop)
		c.add("other machines", family, matchNotLocal(), pass)
		c.add("the node's own sockets", family, matchNoNodePort(), matchTransparent(0), pass)
		c.add("node ports and host ports", family, matchSet(is, proxiedSet, s.nodeIP), drop)
		c.add("ports on all addresses", family, matchWildcard(s.nodeIP), drop)
	}
	return c.rules
}
