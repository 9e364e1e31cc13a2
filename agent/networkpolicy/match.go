//go:build linux

package networkpolicy

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/netpolicy"
)

// exprs is a rule of nftables, or a part of a rule.
type exprs = []expr.Any

// field is a property of a packet that a rule can load.
type field struct {
	kind nftables.SetDatatype
	load func(register uint32) expr.Any
}

func meta(kind nftables.SetDatatype, key expr.MetaKey) field {
	return field{kind, func(r uint32) expr.Any { return &expr.Meta{Key: key, Register: r} }}
}

func payload(kind nftables.SetDatatype, base expr.PayloadBase, offset uint32) field {
	return field{kind, func(r uint32) expr.Any {
		return &expr.Payload{DestRegister: r, Base: base, Offset: offset, Len: kind.Bytes}
	}}
}

var (
	inputLink  = meta(nftables.TypeIFName, expr.MetaKeyIIFNAME)
	outputLink = meta(nftables.TypeIFName, expr.MetaKeyOIFNAME)
	l4Protocol = meta(nftables.TypeInetProto, expr.MetaKeyL4PROTO)
	packetMark = meta(nftables.TypeMark, expr.MetaKeyMARK)
	serverPort = payload(nftables.TypeInetService, expr.PayloadBaseTransportHeader, 2) // in TCP, UDP and SCTP
	tcpFlags   = payload(nftables.TypeTCPFlag, expr.PayloadBaseTransportHeader, 13)
	icmpType   = payload(nftables.TypeICMP6Type, expr.PayloadBaseTransportHeader, 0)
	connState  = field{nftables.TypeCTState, func(r uint32) expr.Any { return &expr.Ct{Key: expr.CtKeySTATE, Register: r} }}
	routeType  = field{nftables.TypeFIBAddr, func(r uint32) expr.Any {
		return &expr.Fib{Register: r, FlagDADDR: true, ResultADDRTYPE: true}
	}}

	accept = exprs{&expr.Verdict{Kind: expr.VerdictAccept}}
	drop   = exprs{&expr.Verdict{Kind: expr.VerdictDrop}}
	leave  = exprs{&expr.Verdict{Kind: expr.VerdictReturn}}
)

// family is IPv4 or IPv6.
type family struct {
	suffix              string
	number              byte
	source, destination field
}

func newFamily(suffix string, number byte, kind nftables.SetDatatype, offset uint32) *family {
	const base = expr.PayloadBaseNetworkHeader
	return &family{suffix, number, payload(kind, base, offset), payload(kind, base, offset+kind.Bytes)}
}

var (
	ipv4 = newFamily("4", unix.NFPROTO_IPV4, nftables.TypeIPAddr, 12)
	ipv6 = newFamily("6", unix.NFPROTO_IPV6, nftables.TypeIP6Addr, 8)
)

func familyOf(addr netip.Addr) *family {
	if addr.Is4() {
		return ipv4
	}
	return ipv6
}

// match matches packets of the family. It must come before any use of the family's fields in a rule.
func (f *family) match() exprs { return meta(nftables.TypeNFProto, expr.MetaKeyNFPROTO).is(f.number) }

func (f field) is(value ...byte) exprs {
	return exprs{f.load(1), &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value}}
}

func (f field) between(first, last []byte) exprs {
	if slices.Equal(first, last) {
		return f.is(first...)
	}
	return exprs{f.load(1), &expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: first, ToData: last}}
}

func (f field) within(p netip.Prefix) exprs {
	r := netpolicy.RangeOf(p)
	return slices.Concat(familyOf(p.Addr()).match(), f.between(r.First.AsSlice(), r.Last.AsSlice()))
}

// masked compares some bits with zero.
func (f field) masked(op expr.CmpOp, mask ...byte) exprs {
	zero := make([]byte, len(mask))
	return exprs{f.load(1), &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(mask)), Mask: mask, Xor: zero},
		&expr.Cmp{Op: op, Register: 1, Data: zero}}
}

// lookUp matches if the set has the concatenated fields. A map gives the verdict.
func lookUp(set *object, fields ...field) exprs {
	var out exprs
	register := uint32(unix.NFT_REG32_00)
	for _, f := range fields {
		out = append(out, f.load(register))
		register += (f.kind.Bytes + 3) / 4
	}
	return append(out, &expr.Lookup{SourceRegister: 1, SetName: set.name, IsDestRegSet: set.set.IsMap})
}

func jump(chain *object) exprs {
	return exprs{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain.name}}
}

func word(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }

func portBytes(port uint16) []byte { return binary.BigEndian.AppendUint16(nil, port) }

// These functions encode the parts of an element. Each part is padded to four bytes.

func addrKey(addr netip.Addr) string { return string(addr.AsSlice()) }

func portKey(port uint16) string { return string(portBytes(port)) + "\x00\x00" }

func linkKey(name string) string { return name + string(make([]byte, unix.IFNAMSIZ-len(name))) }
