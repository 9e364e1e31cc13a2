package firewall

import (
	"net"
	"net/netip"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
)

// Offsets of the addresses in the headers of IPv4 (RFC 791) and IPv6 (RFC 8200).
const (
	offsetSource       = 12
	offsetDestination  = 16
	offsetSource6      = 8
	offsetDestination6 = 24
)

// Family returns netfilter's number for the family of an address.
func Family(like netip.Addr) nftables.TableFamily {
	if like.Is6() {
		return nftables.TableFamilyIPv6
	}
	return nftables.TableFamilyIPv4
}

// MatchFamily matches the packets of an address's family. In an inet table it must come before a match of an address.
func MatchFamily(like netip.Addr) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{byte(Family(like))}},
	}
}

// LoadSource loads the source address of a packet of like's family.
func LoadSource(like netip.Addr, register uint32) expr.Any {
	return loadAddress(like, register, offsetSource, offsetSource6)
}

// LoadDestination loads the destination address of a packet of like's family.
func LoadDestination(like netip.Addr, register uint32) expr.Any {
	return loadAddress(like, register, offsetDestination, offsetDestination6)
}

func loadAddress(like netip.Addr, register, offset, offset6 uint32) expr.Any {
	if like.Is6() {
		offset = offset6
	}
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: uint32(like.BitLen() / 8)}
}

// MatchSource compares a packet's source address with a prefix.
func MatchSource(op expr.CmpOp, p netip.Prefix) []expr.Any {
	return matchPrefix(LoadSource(p.Addr(), 1), op, p)
}

// MatchDestination compares a packet's destination address with a prefix.
func MatchDestination(op expr.CmpOp, p netip.Prefix) []expr.Any {
	return matchPrefix(LoadDestination(p.Addr(), 1), op, p)
}

func matchPrefix(load expr.Any, op expr.CmpOp, p netip.Prefix) []expr.Any {
	return matchMasked(load, net.CIDRMask(p.Bits(), p.Addr().BitLen()), op, p.Masked().Addr().AsSlice())
}

// MatchMark matches packets whose mark has this value in the bits of mask.
func MatchMark(mask, value uint32) []expr.Any {
	word := binaryutil.NativeEndian.PutUint32
	return matchMasked(&expr.Meta{Key: expr.MetaKeyMARK, Register: 1}, word(mask), expr.CmpOpEq, word(value))
}

func matchMasked(load expr.Any, mask []byte, op expr.CmpOp, value []byte) []expr.Any {
	return []expr.Any{
		load,
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))},
		&expr.Cmp{Op: op, Register: 1, Data: value},
	}
}

// MatchInterface matches the name of the input or output interface, as key says. A final * matches a prefix.
func MatchInterface(key expr.MetaKey, name string) []expr.Any {
	name, wildcard := strings.CutSuffix(name, "*")
	if !wildcard {
		name += "\x00"
	}
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte(name)}}
}
