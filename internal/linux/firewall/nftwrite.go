package firewall

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"
)

// acceptRule is a rule to add. Its comment describes everything that it matches, so equal comments mean equal rules.
type acceptRule struct {
	comment string
	matches []expr.Any
}

func acceptRules(c baseChain, t Traffic, sources []netip.Prefix) []acceptRule {
	if len(sources) == 0 {
		return nil
	}
	var family []expr.Any
	if c.nft.Table.Family == nftables.TableFamilyINet {
		family = MatchFamily(t.Sources.Addr())
	}
	allow := func(comment string, link, more []expr.Any) acceptRule {
		return acceptRule{commentPrefix(t.Name) + comment, slices.Concat(link, family, more)}
	}
	in := MatchInterface(expr.MetaKeyIIFNAME, t.Interface)
	out := MatchInterface(expr.MetaKeyOIFNAME, t.Interface)
	if c.input {
		rules := []acceptRule{allow(fmt.Sprintf("from %s to %s", t.Interface, t.Local), in, MatchDestination(expr.CmpOpEq, t.Local))}
		for _, s := range sources {
			if t.Mark != 0 {
				rules = append(rules, allow(fmt.Sprintf("from %s with mark %#x", s, t.Mark), nil,
					append(MatchSource(expr.CmpOpEq, s), matchMarkIn(c, t.Mark)...)))
			}
		}
		return rules
	}
	rules := []acceptRule{allow("from "+t.Interface, in, nil)}
	for _, s := range sources {
		rules = append(rules, allow(fmt.Sprintf("from %s to %s", s, t.Interface), out, MatchSource(expr.CmpOpEq, s)))
	}
	return append(rules, allow("answers to "+t.Interface, out, matchEstablished(c)))
}

// matchMarkIn matches a bit of the mark. Older versions of iptables read only their own match.
func matchMarkIn(c baseChain, bit uint32) []expr.Any {
	if c.iptables() == "" {
		return MatchMark(bit, bit)
	}
	word := binaryutil.NativeEndian.PutUint32(bit)
	info := xt.Unknown(slices.Concat(word, word, make([]byte, 8))) // struct xt_mark_mtinfo1, padded
	return []expr.Any{&expr.Match{Name: "mark", Rev: 1, Info: &info}}
}

// matchEstablished matches the packets of known connections. iptables refuses to work on a table that has a native
// ct expression, so its chains get its own conntrack match.
func matchEstablished(c baseChain) []expr.Any {
	const states = expr.CtStateBitESTABLISHED | expr.CtStateBitRELATED
	if c.iptables() != "" {
		info := &xt.ConntrackMtinfo3{}
		info.MatchFlags = uint16(xt.ConntrackState)
		info.StateMask = uint16(states)
		return []expr.Any{&expr.Match{Name: "conntrack", Rev: 3, Info: info}}
	}
	zero := make([]byte, 4)
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeySTATE, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(states), Xor: zero},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: zero},
	}
}

// setRules replaces the chain's rules for this name with the desired ones, placing them after every rule that can drop a
// packet.
func setRules(c baseChain, name string, desired []acceptRule) (changed bool, err error) {
	var existing []rule
	shadows := false // whether the existing rules precede, and so override, a rule that might drop packets
	for _, r := range c.table[c.name] {
		if r.addedFor(name) {
			existing = append(existing, r)
		} else if len(existing) > 0 && r.verdict != accept {
			shadows = true
		}
	}
	sameRules := slices.EqualFunc(existing, desired, func(e rule, d acceptRule) bool { return e.comment == d.comment })
	if sameRules && !shadows {
		return false, nil
	}
	// The changes are only queued. Flush applies them in one transaction, so a rejected change leaves the chain as it was.
	conn := new(nftables.Conn)
	for _, r := range existing {
		if err := conn.DelRule(&nftables.Rule{Table: c.nft.Table, Chain: c.nft, Handle: r.handle}); err != nil {
			return false, fmt.Errorf("firewall: change the chain %s: %w", c, err)
		}
	}
	for _, w := range desired {
		conn.AddRule(&nftables.Rule{
			Table: c.nft.Table, Chain: c.nft, UserData: userdata.AppendString(nil, userdata.TypeComment, w.comment),
			Exprs: append(w.matches, &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept}),
		})
	}
	if err := conn.Flush(); err != nil {
		return false, fmt.Errorf("firewall: change the chain %s: %w", c, err)
	}
	return true, nil
}
