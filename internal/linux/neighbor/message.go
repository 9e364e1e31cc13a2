package neighbor

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/rawip"
)

// MAC is an Ethernet address.
type MAC [6]byte

func (m MAC) String() string { return net.HardwareAddr(m[:]).String() }

// Kind is the meaning of a message.
type Kind int

// The kinds of messages.
const (
	// Request asks for the machine with the target address.
	Request Kind = iota + 1
	// Probe is a request without the sender's address, as in duplicate address detection. It changes no cache.
	Probe
	// Reply answers a request or a probe.
	Reply
	// Announcement tells all machines that the sender has the target address.
	Announcement
	// Pause is a probe with pauseMark, by which agents keep an address for a restarting holder. Other machines see a probe.
	Pause
)

// The marks are in a field that receivers ignore: the target's MAC in ARP, and the reserved bytes in neighbor discovery.
// framesMark leaves the first byte zero, because an advertisement has its flags there.
const (
	pauseMark  = "holt"
	framesMark = "\x00hlt"
)

var broadcast = MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// Message is one packet.
type Message struct {
	Kind   Kind
	Target netip.Addr
	// Client is the address of the machine that asks, in a request and in its reply.
	Client netip.Addr
	// Peer is the sender of a received message, and the receiver of a message to send.
	Peer MAC
	// Multicast says that the message goes to all machines that are interested in the target.
	Multicast bool
	// Marked is set in a received request, probe or announcement of ARP or NDP whose sender also supports frames.
	Marked bool

	// Frame says that the message is a frame. Only frames have the fields below.
	Frame bool
	// Sender is the address under which the cluster knows the sending machine.
	Sender netip.Addr
	// Grace is the extra time that the sender waits for a silent holder.
	Grace time.Duration
}

// Answer returns the reply to a request or a probe.
func (m Message) Answer() Message {
	return Message{Kind: Reply, Target: m.Target, Client: m.Client, Peer: m.Peer, Frame: m.Frame}
}

// arpHeader begins ARP for IPv4 over Ethernet. The low byte of the operation follows.
const arpHeader = "\x00\x01\x08\x00\x06\x04\x00"

const (
	arpRequest = 1
	arpReply   = 2
)

func (m Message) encodeARP(self MAC) (packet []byte, group MAC) {
	operation := byte(arpRequest)
	from := cmp.Or(m.Client, netip.IPv4Unspecified())
	to := m.Target
	toMAC := MAC{}
	copy(toMAC[:], framesMark)
	switch m.Kind {
	case Reply:
		operation = arpReply
		from, to = to, from
		toMAC = m.Peer
	case Announcement:
		from = m.Target
	case Pause:
		copy(toMAC[:], pauseMark)
	}
	return slices.Concat([]byte(arpHeader), []byte{operation}, self[:], from.AsSlice(), toMAC[:], to.AsSlice()), broadcast
}

// decodeARP returns the zero message for any other packet.
func decodeARP(p []byte) Message {
	if len(p) < 28 || !bytes.HasPrefix(p, []byte(arpHeader)) {
		return Message{}
	}
	operation := p[7]
	if operation != arpRequest && operation != arpReply {
		return Message{}
	}
	from := netip.AddrFrom4([4]byte(p[14:]))
	to := netip.AddrFrom4([4]byte(p[24:]))
	marked := bytes.HasPrefix(p[18:], []byte(framesMark))
	switch {
	case from == to:
		return Message{Kind: Announcement, Target: from, Marked: marked}
	case operation == arpReply:
		return Message{Kind: Reply, Target: from}
	case from.IsUnspecified() && bytes.HasPrefix(p[18:], []byte(pauseMark)):
		return Message{Kind: Pause, Target: to}
	case from.IsUnspecified():
		return Message{Kind: Probe, Target: to, Marked: marked}
	}
	return Message{Kind: Request, Target: to, Client: from, Marked: marked}
}

// The layout of neighbor discovery.
const (
	offsetNextHeader = 6
	ipv6Header       = 40
	solicitation     = 135
	advertisement    = 136
	solicited        = 0x40
	override         = 0x20
	sourceOption     = 1
	targetOption     = 2
	// onLink is the hop limit that proves that no router has forwarded the packet.
	onLink = 255
)

// solicitedNode returns the multicast group in which machines ask for the address.
func solicitedNode(a netip.Addr) netip.Addr {
	b := a.As16()
	return netip.AddrFrom16([16]byte{0xff, 2, 11: 1, 0xff, b[13], b[14], b[15]})
}

func (m Message) encodeNDP(self MAC) (packet []byte, group MAC) {
	from := cmp.Or(m.Client, netip.IPv6Unspecified())
	to := solicitedNode(m.Target)
	body := append([]byte{solicitation, 7: 0}, m.Target.AsSlice()...)
	if m.Kind != Reply {
		copy(body[4:], framesMark)
	}
	switch m.Kind {
	case Request:
		body = append(append(body, sourceOption, 1), self[:]...)
	case Pause:
		copy(body[4:], pauseMark)
	case Reply, Announcement:
		from = m.Target
		to = cmp.Or(m.Client, netip.IPv6LinkLocalAllNodes())
		body = append(append(body, targetOption, 1), self[:]...)
		body[0] = advertisement
		body[4] = override
		if m.Client.IsValid() {
			body[4] |= solicited
		}
	}
	packet = slices.Concat([]byte{6 << 4, 5: byte(len(body)), unix.IPPROTO_ICMPV6, onLink}, from.AsSlice(), to.AsSlice(), body)
	pseudoHeader := []byte{0, byte(len(body)), 0, unix.IPPROTO_ICMPV6} // and the addresses, which precede the body
	binary.BigEndian.PutUint16(packet[ipv6Header+2:], rawip.Checksum(pseudoHeader, packet[8:]))
	b := to.As16()
	return packet, MAC{0x33, 0x33, b[12], b[13], b[14], b[15]}
}

// decodeNDP returns the zero message for any other packet.
func decodeNDP(p []byte, multicast bool) Message {
	if len(p) < ipv6Header+24 || p[offsetNextHeader] != unix.IPPROTO_ICMPV6 || p[7] != onLink || p[ipv6Header+1] != 0 {
		return Message{}
	}
	from := netip.AddrFrom16([16]byte(p[8:]))
	target := netip.AddrFrom16([16]byte(p[ipv6Header+8:]))
	marked := bytes.HasPrefix(p[ipv6Header+5:], []byte(framesMark[1:]))
	kind := p[ipv6Header]
	switch {
	case kind == advertisement && multicast:
		return Message{Kind: Announcement, Target: target, Marked: marked}
	case kind == advertisement:
		return Message{Kind: Reply, Target: target}
	case kind != solicitation:
		return Message{}
	case from.IsUnspecified() && bytes.HasPrefix(p[ipv6Header+4:], []byte(pauseMark)):
		return Message{Kind: Pause, Target: target}
	case from.IsUnspecified():
		return Message{Kind: Probe, Target: target, Marked: marked}
	}
	return Message{Kind: Request, Target: target, Client: from, Marked: marked}
}
