package network

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/netdump"
)

const (
	// LocalMark is the bit of the packet mark that selects localTable, which delivers every address to the node.
	LocalMark = 0x1000
	// loopMark, together with LocalMark, selects localTable for a packet that the node itself sends.
	loopMark   = 0x2000
	bothMarks  = LocalMark | loopMark
	localTable = 7200

	// defaultPriority is the priority of the first policy rule, unless another program's rule would come before the last.
	defaultPriority = 96
	ruleCount       = 4
)

// policyRules returns the rules that deliver marked packets to the node:
//
//	96: fwmark 0x3000/0x3000 lookup 7200
//	97: iif lo goto 99
//	98: fwmark 0x1000/0x1000 lookup 7200
//	99: nop
//
// The kernel checks a packet's source by a reverse lookup from lo, which carries the mark if src_valid_mark is set.
// That lookup must skip localTable, or the source would look local and the packet would be dropped.
func policyRules(family, first int) []*netlink.Rule {
	rules := make([]*netlink.Rule, ruleCount)
	for i := range rules {
		rules[i] = netlink.NewRule()
		rules[i].Family = family
		rules[i].Priority = first + i
		rules[i].Protocol = routeProtocol
	}
	loop := rules[0]
	skip := rules[1]
	lookup := rules[2]
	end := rules[3]
	loop.Mark = bothMarks
	loop.Mask = new(uint32(bothMarks))
	loop.Table = localTable
	skip.IifName = "lo"
	skip.Goto = end.Priority
	lookup.Mark = LocalMark
	lookup.Mask = new(uint32(LocalMark))
	lookup.Table = localTable
	lookup.Protocol = unix.RTPROT_KERNEL // systemd-networkd never removes such a rule
	end.Type = unix.FR_ACT_NOP
	return []*netlink.Rule{end, skip, lookup, loop} // the order in which to add them
}

func isOurRule(r netlink.Rule) bool {
	return r.Protocol == routeProtocol || r.Table == localTable && r.Mark == LocalMark
}

func listRules(n *node, family int) ([]netlink.Rule, error) {
	rules, err := netdump.Complete(func() ([]netlink.Rule, error) { return n.nl.RuleList(family) })
	if err != nil {
		return nil, fmt.Errorf("list policy rules: %w", err)
	}
	return rules, nil
}

// ensureRules keeps the policy rules ahead of other programs' rules. A rule added without a priority, as by
// wg-quick, lands in front of all others and would route marked packets on to the pod. If one IP family fails, the other is
// still repaired.
func ensureRules(n *node) (changed bool, err error) {
	for _, family := range n.families() {
		written, familyErr := ensureRulesOf(n, family)
		changed = changed || written
		err = errors.Join(err, familyErr)
	}
	return changed, err
}

// ensureRulesOf adds the missing rules of one IP family, and then deletes the outdated ones. It stops at the first failure,
// and changed still reports whether it had added a rule.
func ensureRulesOf(n *node, family int) (changed bool, err error) {
	have, err := listRules(n, family)
	if err != nil {
		return false, err
	}
	first := defaultPriority
	for _, r := range have {
		if !isOurRule(r) && r.Priority > ruleCount {
			first = min(first, r.Priority-ruleCount)
		}
	}
	for _, w := range policyRules(family, first) {
		i := slices.IndexFunc(have, func(r netlink.Rule) bool {
			return isOurRule(r) && r.Priority == w.Priority && r.Mark == w.Mark && r.Goto == w.Goto
		})
		if i >= 0 {
			have = slices.Delete(have, i, i+1)
			continue
		}
		if err := n.nl.RuleAdd(w); err != nil {
			return changed, fmt.Errorf("add the policy rule %d: %w", w.Priority, err)
		}
		changed = true
	}
	return changed, deleteOurRules(n, have)
}

func deleteOurRules(n *node, rules []netlink.Rule) error {
	for _, r := range rules {
		if !isOurRule(r) {
			continue
		}
		if err := ignore(n.nl.RuleDel(&r), unix.ENOENT); err != nil {
			return fmt.Errorf("remove the policy rule %d: %w", r.Priority, err)
		}
	}
	return nil
}
