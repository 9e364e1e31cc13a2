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

// SetHoldGroup sets the netfilter log group that receives the held packets. Nothing changes if the kernel does not
// support logging.
func (n *Network) SetHoldGroup(group uint16) error {
	if err := n.tryRule(logTo(group)); err != nil {
		return fmt.Errorf("write an nftables log rule: %w", err)
	}
	return n.filter.setLayout(func(l *layout) { l.holdGroup = group })
}

// tryRule writes a rule to a throwaway table, to find out whether the kernel supports it.
func (n *Network) tryRule(rule []expr.Any) error {
	return n.tables.transact(func(c *nftables.Conn) error {
		trial := c.AddTable(&nftables.Table{Family: table.Family, Name: tableName + "-trial"})
		c.AddRule(&nftables.Rule{Table: trial, Chain: c.AddChain(&nftables.Chain{Table: trial, Name: "log"}), Exprs: rule})
		c.DelTable(trial)
		return nil
	})
}

// Hold adds and removes TCP destinations whose SYN-ACKs are held back. Instead of reaching the client, such a packet goes
// to the log group that SetHoldGroup has set. The port 0 means all ports. If Hold fails, Run completes the change later.
func (n *Network) Hold(add, remove []netip.AddrPort) error {
	return n.filter.update(false, func() {
		for _, to := range remove {
			n.filter.sets.put(heldSet, to.Addr(), false, destinationElement(unix.IPPROTO_TCP, to))
		}
		for _, to := range add {
			n.filter.sets.put(heldSet, to.Addr(), true, destinationElement(unix.IPPROTO_TCP, to))
		}
	})
}

// addHold adds the rules that hold back SYN-ACKs. in and out must run before connection tracking, so that only the
// packets that reach the client are tracked, and out must be a route chain.
//
// A held packet is rerouted to the loopback interface and dropped when it comes back. A drop on the way out would be
// reported to the listener, which forgets a handshake if it cannot repeat the SYN-ACK after a second.
func (l *layout) addHold(in, out *chain) {
	if l.holdGroup == 0 {
		return
	}
	synAck := slices.Concat(matchProtocol(is, unix.IPPROTO_TCP), matchFlags(is, syn|ack))
	toLoopback := slices.Concat([]expr.Any{&expr.Notrack{}}, setMark(bothMarks, bothMarks))
	for _, s := range l.stacks {
		for _, isHeld := range [][]expr.Any{matchSet(is, heldSet, s.nodeIP), matchAllPorts(heldSet, s.nodeIP)} {
			held := slices.Concat(firewall.MatchFamily(s.nodeIP), isHeld, matchTransparent(1))
			out.add(fmt.Sprint("handshakes wait for a backend in log group ", l.holdGroup), synAck, held, logTo(l.holdGroup), toLoopback,
				verdict(expr.VerdictAccept, ""))
		}
	}
	in.add("held handshakes", firewall.MatchMark(bothMarks, bothMarks), synAck, verdict(expr.VerdictDrop, ""))
}

func logTo(group uint16) []expr.Any {
	return []expr.Any{&expr.Log{Key: 1 << unix.NFTA_LOG_GROUP, Group: group}}
}
