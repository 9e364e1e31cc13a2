package firewall

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// nftChains reads the base chains of nftables that filter the input or forwarding of one family.
// If a table cannot be read, it returns the chains found so far along with the error.
func nftChains(family nftables.TableFamily) ([]baseChain, error) {
	all, err := new(nftables.Conn).ListChains()
	if err != nil {
		return nil, fmt.Errorf("firewall: list nftables chains: %w", err)
	}
	var chains []baseChain
	tables := map[nftables.Table]map[string][]rule{}
	for _, c := range all {
		seesFamily := c.Table.Family == family || c.Table.Family == nftables.TableFamilyINet
		if !seesFamily || c.Type != nftables.ChainTypeFilter || c.Hooknum == nil {
			continue
		}
		if *c.Hooknum != *nftables.ChainHookInput && *c.Hooknum != *nftables.ChainHookForward {
			continue
		}
		if tables[*c.Table] == nil {
			if tables[*c.Table], err = readTable(c.Table, family); err != nil {
				return chains, fmt.Errorf("firewall: read the nftables table %s: %w", c.Table.Name, err)
			}
		}
		chains = append(chains, baseChain{
			name: c.Name, family: family, input: *c.Hooknum == *nftables.ChainHookInput, table: tables[*c.Table], nft: c,
			dropPolicy: c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop,
		})
	}
	for _, c := range all { // even the name of an empty chain can show which program manages the table
		if table := tables[*c.Table]; table != nil && table[c.Name] == nil {
			table[c.Name] = []rule{}
		}
	}
	return chains, nil
}

// readTable returns the rules of a table by chain. The library cannot read other programs' rules: it omits
// expressions that it does not know, and fails on others.
func readTable(t *nftables.Table, family nftables.TableFamily) (map[string][]rule, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	name, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFTA_RULE_TABLE, Data: []byte(t.Name + "\x00")}})
	if err != nil {
		return nil, err
	}
	header := []byte{byte(t.Family), unix.NFNETLINK_V0, 0, 0}
	messages, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, Flags: netlink.Request | netlink.Dump},
		Data:   append(header, name...),
	})
	if err != nil {
		return nil, err
	}
	table := map[string][]rule{}
	for _, m := range messages {
		// Malformed attributes count as missing, and missing ones read as zero or empty.
		a := attributesOf(m.Data[min(len(header), len(m.Data)):])
		p := ruleParser{family: family, rule: rule{handle: a.number(unix.NFTA_RULE_HANDLE)}}
		// A rule without a comment gets the empty string.
		p.rule.comment, _ = userdata.GetString(a.bytes(unix.NFTA_RULE_USERDATA), userdata.TypeComment)
		for _, element := range a.nested(unix.NFTA_RULE_EXPRESSIONS) {
			e := attributesOf(element.Data)
			p.expression(e.text(unix.NFTA_EXPR_NAME), e.nested(unix.NFTA_EXPR_DATA))
		}
		chain := a.text(unix.NFTA_RULE_CHAIN)
		table[chain] = append(table[chain], p.rule)
	}
	return table, nil
}

// field is the part of a packet that an expression has loaded for the next comparison.
type field int

const (
	otherField field = iota
	familyField
	interfaceField
	sourceField
	destinationField
)

var addressFields = map[nftables.TableFamily]map[uint64]field{
	nftables.TableFamilyIPv4: {offsetSource: sourceField, offsetDestination: destinationField},
	nftables.TableFamilyIPv6: {offsetSource6: sourceField, offsetDestination6: destinationField},
}

// ruleParser builds a rule from a sequence of expressions.
type ruleParser struct {
	family nftables.TableFamily
	rule   rule
	loaded field
	mask   []byte
}

var nftVerdicts = map[expr.VerdictKind]verdict{
	expr.VerdictAccept: accept, expr.VerdictDrop: drop, expr.VerdictJump: jump, expr.VerdictGoto: goTo, expr.VerdictReturn: returnToCaller,
}

func (p *ruleParser) expression(name string, a attributes) {
	switch name {
	case "counter", "log":
	case "meta":
		switch a.number(unix.NFTA_META_KEY) {
		case unix.NFT_META_NFPROTO:
			p.loaded = familyField
		case unix.NFT_META_IIFNAME:
			p.loaded = interfaceField
		default:
			p.loaded = otherField
		}
	case "payload":
		p.loaded = otherField
		size := a.number(unix.NFTA_PAYLOAD_LEN)
		inNetworkHeader := a.number(unix.NFTA_PAYLOAD_BASE) == unix.NFT_PAYLOAD_NETWORK_HEADER
		if inNetworkHeader && size <= uint64(addressSize(p.family)) {
			p.loaded = addressFields[p.family][a.number(unix.NFTA_PAYLOAD_OFFSET)]
			p.mask = bytes.Repeat([]byte{0xff}, int(size))
		}
	case "bitwise":
		p.mask = a.nested(unix.NFTA_BITWISE_MASK).bytes(unix.NFTA_DATA_VALUE)
	case "cmp":
		if a.number(unix.NFTA_CMP_OP) != unix.NFT_CMP_EQ {
			p.loaded = otherField
		}
		p.compare(a.nested(unix.NFTA_CMP_DATA).bytes(unix.NFTA_DATA_VALUE))
	case "immediate":
		if v := a.nested(unix.NFTA_IMMEDIATE_DATA).nested(unix.NFTA_DATA_VERDICT); len(v) > 0 {
			p.rule.verdict = nftVerdicts[expr.VerdictKind(int32(v.number(unix.NFTA_VERDICT_CODE)))]
			p.rule.target = v.text(unix.NFTA_VERDICT_CHAIN)
		}
	case "reject", "target":
		if name == "reject" || a.text(unix.NFTA_TARGET_NAME) == "REJECT" {
			p.rule.verdict = drop
		}
	case "match":
		if a.text(unix.NFTA_MATCH_NAME) == "comment" { // the form that iptables-restore gives a comment
			p.rule.comment = a.text(unix.NFTA_MATCH_INFO)
		} else {
			p.rule.conditional = true
		}
	default:
		p.rule.conditional = true
	}
}

func (p *ruleParser) compare(value []byte) {
	switch p.loaded {
	case familyField:
		p.rule.conditional = p.rule.conditional || !bytes.Equal(value, []byte{byte(p.family)})
	case interfaceField:
		p.rule.inInterface, _, _ = strings.Cut(string(value)+"*", "\x00") // a name without a final NUL is a prefix
	case sourceField:
		p.rule.source = prefixOf(p.family, value, p.mask)
	case destinationField:
		p.rule.destination = prefixOf(p.family, value, p.mask)
	default:
		p.rule.conditional = true
	}
	p.loaded = otherField
}

// attributes are netlink attributes from the kernel. A missing attribute reads as zero.
type attributes []netlink.Attribute

func attributesOf(data []byte) attributes {
	a, _ := netlink.UnmarshalAttributes(data) // malformed attributes count as missing
	return a
}

func (a attributes) bytes(kind uint16) []byte {
	for _, one := range a {
		if one.Type&^(netlink.Nested|netlink.NetByteOrder) == kind {
			return one.Data
		}
	}
	return nil
}

func (a attributes) nested(kind uint16) attributes { return attributesOf(a.bytes(kind)) }

func (a attributes) text(kind uint16) string { return unix.ByteSliceToString(a.bytes(kind)) }

func (a attributes) number(kind uint16) uint64 {
	switch b := a.bytes(kind); len(b) {
	case 4:
		return uint64(binary.BigEndian.Uint32(b))
	case 8:
		return binary.BigEndian.Uint64(b)
	}
	return 0
}
