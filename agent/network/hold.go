package network

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/firewall"
)

// SetHoldGroup names the netfilter log group that gets the held packets. It changes nothing if the kernel cannot log.
func (n *Network) SetHoldGroup(group uint16) error {
	err := n.tables.transact(func(c *nftables.Conn) error {
		trial := c.AddTable(&nftables.Table{Family: table.Family, Name: tableName + "-trial"})
		c.AddRule(&nftables.Rule{Table: trial, Chain: c.AddChain(&nftables.Chain{Table: trial, Name: "log"}), Exprs: logTo(group)})
		c.DelTable(trial)
		return nil
	})
	if err != nil {
		return fmt.Errorf("write an nftables rule that logs: %w", err)
	}
	return n.filter.setLayout(func(l *layout) { l.holdGroup = group })
}

// Hold adds and removes TCP destinations whose clients get no SYN-ACK from the listeners. The packet goes to the group of
// SetHoldGroup instead. After an error, Run completes the change.
func (n *Network) Hold(add, remove []netip.AddrPort) error {
	return n.filter.update(false, func() {
		for i, to := range slices.Concat(remove, add) {
			n.filter.sets.put(heldSet, to.Addr(), i >= len(remove), destinationElement(unix.IPPROTO_TCP, to))
		}
	})
}

// addHold adds its rules to a chain before connection tracking, which then sees only the packets that the client gets.
func (l *layout) addHold(out *chain) {
	if l.holdGroup == 0 {
		return
	}
	for _, s := range l.stacks {
		out.add(fmt.Sprint("handshakes wait for a backend in log group ", l.holdGroup), matchProtocol(is, unix.IPPROTO_TCP), matchFlags(is, syn|ack),
			firewall.MatchFamily(s.nodeIP), matchSet(is, heldSet, s.nodeIP), matchTransparent(1), logTo(l.holdGroup), verdict(expr.VerdictDrop, ""))
	}
}

func logTo(group uint16) []expr.Any {
	return []expr.Any{&expr.Log{Key: 1 << unix.NFTA_LOG_GROUP, Group: group}}
}
