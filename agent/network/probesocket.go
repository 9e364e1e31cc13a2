package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/rawip"
)

const (
	echoHeader   = 8
	probePayload = "holt overlay probe "
)

// icmpVersion is what differs between ICMP and ICMPv6.
type icmpVersion struct {
	network        string
	options        []rawip.Option
	request, reply byte // the types of echo messages
	ipHeader       int  // the bytes that a read returns before the message
	linkOffset     int  // of the link's index in the packet information
}

var icmpVersions = map[int]icmpVersion{
	unix.AF_INET: {network: "ip4:1", request: 8, reply: 0, ipHeader: 20,
		options: []rawip.Option{{Level: unix.SOL_IP, Name: unix.IP_PKTINFO, Value: 1}}},
	unix.AF_INET6: {network: "ip6:58", request: 128, reply: 129, linkOffset: net.IPv6len, options: []rawip.Option{
		{Level: unix.SOL_IPV6, Name: unix.IPV6_RECVPKTINFO, Value: 1},
		{Level: unix.SOL_IPV6, Name: unix.IPV6_FREEBIND, Value: 1}, // a local route is not enough for an IPv6 source
	}},
}

// probeSocket carries probes as ICMP echo messages, which need no port and pass most host firewalls.
type probeSocket struct {
	conn    *net.IPConn
	icmp    icmpVersion
	node    *node
	podAddr netip.Addr // the node's own address in its pod subnet
}

// openProbeSocket runs on a thread in the node's namespace.
func openProbeSocket(n *node, podAddr netip.Addr) (*probeSocket, error) {
	icmp := icmpVersions[familyOf(podAddr)]
	conn, err := net.ListenIP(icmp.network, nil)
	if err != nil {
		return nil, fmt.Errorf("open an ICMP socket: %w", err)
	}
	raw, err := conn.SyscallConn()
	if err == nil {
		err = rawip.SetOptions(raw, icmp.options...)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("prepare an ICMP socket: %w", err), conn.Close())
	}
	return &probeSocket{conn: conn, icmp: icmp, node: n, podAddr: podAddr}, nil
}

func (s *probeSocket) send(to netip.Addr, kind probeKind) {
	message := append(append(make([]byte, echoHeader), probePayload...), byte(kind))
	message[0] = s.icmp.request
	if to.Is4() { // the kernel computes the checksum for ICMPv6
		binary.BigEndian.PutUint16(message[2:], rawip.Checksum(message))
	}
	from := s.node.ips.For(to)
	if kind == probeTest {
		from = s.podAddr
	}
	_ = rawip.Send(s.conn, from, to, message) // the same as a lost message
}

// receive yields the peers' messages and the replies to tests, until the deadline or until the socket is closed. Any other
// read error is skipped like an unrelated packet.
func (s *probeSocket) receive(deadline time.Time) iter.Seq2[netip.Addr, probeKind] {
	return func(yield func(netip.Addr, probeKind) bool) {
		_ = s.conn.SetReadDeadline(deadline) // fails only on a closed socket
		const size = echoHeader + len(probePayload) + 1
		var packet, control [64]byte
		for {
			n, controlSize, _, sender, err := s.conn.ReadMsgIP(packet[:], control[:])
			if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
				return
			}
			message := packet[s.icmp.ipHeader:]
			if err != nil || n != s.icmp.ipHeader+size || string(message[echoHeader:size-1]) != probePayload {
				continue
			}
			kind := probeKind(message[size-1])
			wanted := message[0] == s.icmp.request
			if kind == probeTest {
				wanted = message[0] == s.icmp.reply && s.cameDirectly(control[:controlSize])
			}
			from, _ := netip.AddrFromSlice(sender.IP)
			if wanted && !yield(from.Unmap(), kind) {
				return
			}
		}
	}
}

// cameDirectly reports whether a packet arrived outside the overlay, by its packet information.
func (s *probeSocket) cameDirectly(control []byte) bool {
	if len(control) < unix.CmsgLen(s.icmp.linkOffset+4) {
		return false
	}
	index := binary.NativeEndian.Uint32(control[unix.CmsgLen(s.icmp.linkOffset):])
	link, err := s.node.nl.LinkByIndex(int(index))
	return err == nil && link.Attrs().Name != overlayLink
}
