package network

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/linux/firewall"
)

const (
	offsetPort = 2 // of the destination, in TCP and UDP

	syn = 0x02
	ack = 0x10

	is    = expr.CmpOpEq
	isNot = expr.CmpOpNeq
)

func verdict(kind expr.VerdictKind, chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: kind, Chain: chain}}
}

func word(v uint32) []byte { return binaryutil.NativeEndian.PutUint32(v) }

func compare(op expr.CmpOp, value ...byte) expr.Any {
	return &expr.Cmp{Op: op, Register: 1, Data: value}
}

func bitwise(mask, xor []byte) expr.Any {
	return &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(mask)), Mask: mask, Xor: xor}
}

func matchProtocol(op expr.CmpOp, protocol byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, compare(op, protocol)}
}

// matchFlags compares the flags SYN and ACK of a TCP segment.
func matchFlags(op expr.CmpOp, flags byte) []expr.Any {
	const offsetFlags = 13
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offsetFlags, Len: 1},
		bitwise([]byte{syn | ack}, []byte{0}), compare(op, flags),
	}
}

// matchTransparent matches a packet that has a socket, if the socket's IP_TRANSPARENT has this value.
func matchTransparent(value byte) []expr.Any {
	return []expr.Any{&expr.Socket{Key: expr.SocketKeyTransparent, Register: 1}, compare(is, value)}
}

// matchNoNodePort matches destination ports outside the NodePort range. Any user can bind a port inside that range, and
// doing so must not capture a Service's traffic.
func matchNoNodePort() []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offsetPort, Len: 2},
		&expr.Range{Op: isNot, Register: 1,
			FromData: binaryutil.BigEndian.PutUint16(ports.FirstNodePort), ToData: binaryutil.BigEndian.PutUint16(ports.LastNodePort)},
	}
}

func matchNotLocal() []expr.Any {
	return []expr.Any{&expr.Fib{Register: 1, FlagDADDR: true, ResultADDRTYPE: true}, compare(isNot, word(unix.RTN_LOCAL)...)}
}

// matchICMPv6 matches one type of message.
func matchICMPv6(kind byte) []expr.Any {
	return append(matchProtocol(is, unix.IPPROTO_ICMPV6),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Len: 1}, compare(is, kind))
}

// matchSet looks up a packet in one of the table's sets. like is any address of the IP family to match.
func matchSet(op expr.CmpOp, name string, like netip.Addr) []expr.Any {
	exprs := []expr.Any{firewall.LoadDestination(like, 1)}
	next := uint32(unix.NFT_REG32_00 + like.BitLen()/32)
	if name != reservedSet {
		exprs = append(exprs, &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: next},
			&expr.Payload{DestRegister: next + 1, Base: expr.PayloadBaseTransportHeader, Offset: offsetPort, Len: 2})
	}
	if name == heldSet { // the packet is an answer
		exprs[0] = firewall.LoadSource(like, 1)
		exprs[2] = &expr.Payload{DestRegister: next + 1, Base: expr.PayloadBaseTransportHeader, Len: 2}
	}
	if name == allowedSet {
		// Read the protocol from the IP header, because nft 1.0 cannot load a saved rule that uses meta l4proto with an
		// interval set. As a result, packets with IPv6 extension headers never match.
		offsetProtocol := map[int]uint32{unix.AF_INET: 9, unix.AF_INET6: 6}[familyOf(like)]
		exprs[1] = &expr.Payload{DestRegister: next, Base: expr.PayloadBaseNetworkHeader, Offset: offsetProtocol, Len: 1}
		exprs = append(exprs, firewall.LoadSource(like, next+2))
	}
	return append(exprs, &expr.Lookup{SourceRegister: 1, SetName: nameFor(name, like), Invert: op == isNot})
}

// matchWildcard looks a packet up in proxiedSet as if its destination were 0.0.0.0 or ::.
func matchWildcard(like netip.Addr) []expr.Any {
	zero := make([]byte, like.BitLen()/8)
	return slices.Insert(matchSet(is, proxiedSet, like), 1, bitwise(zero, zero))
}

// matchAllPorts looks a packet up in a set of destinations as if its port were 0.
func matchAllPorts(name string, like netip.Addr) []expr.Any {
	exprs := matchSet(is, name, like)
	port := exprs[2].(*expr.Payload).DestRegister
	zero := make([]byte, 2)
	return slices.Insert(exprs, 3, expr.Any(&expr.Bitwise{SourceRegister: port, DestRegister: port, Len: 2, Mask: zero, Xor: zero}))
}

// dropWithoutReversePath drops a packet unless the route to its source is the link that it came in by.
func dropWithoutReversePath() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: 1, FlagSADDR: true, FlagIIF: true, ResultOIF: true}, compare(is, word(0)...),
		&expr.Verdict{Kind: expr.VerdictDrop},
	}
}

// tproxy assigns the packet to a listener. The rule ends here if the listener is gone.
func tproxy(listener netip.AddrPort) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: listener.Addr().AsSlice()},
		&expr.Immediate{Register: 2, Data: binaryutil.BigEndian.PutUint16(listener.Port())},
		&expr.TProxy{Family: byte(firewall.Family(listener.Addr())), RegAddr: 1, RegPort: 2},
	}
}

// setMark gives the bits of mask this value, and keeps the mark's other bits.
func setMark(mask, value uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1},
		bitwise(word(^mask), word(value)),
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: 1},
	}
}

func deliverLocally() []expr.Any {
	return append(setMark(LocalMark, LocalMark), verdict(expr.VerdictAccept, "")...)
}
