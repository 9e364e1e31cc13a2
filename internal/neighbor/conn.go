package neighbor

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Link is an Ethernet interface and one family on it.
type Link struct {
	Index int
	MAC   MAC
	IPv6  bool
}

// LinkOf returns the Link for addresses of like's family. It fails for interfaces such as tunnels and the loopback.
func LinkOf(device netlink.Link, like netip.Addr) (Link, error) {
	a := device.Attrs()
	if len(a.HardwareAddr) != len(MAC{}) || a.RawFlags&(unix.IFF_NOARP|unix.IFF_LOOPBACK) != 0 {
		return Link{}, fmt.Errorf("the interface %s has no ARP or neighbor discovery", a.Name)
	}
	return Link{a.Index, MAC(a.HardwareAddr), like.Is6()}, nil
}

// Join makes the interface and its switch deliver the requests for an IPv6 address, until the result is closed.
func (l Link) Join(a netip.Addr) (io.Closer, error) {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	group := &unix.IPv6Mreq{Multiaddr: solicitedNode(a).As16(), Interface: uint32(l.Index)}
	if err := unix.SetsockoptIPv6Mreq(fd, unix.IPPROTO_IPV6, unix.IPV6_JOIN_GROUP, group); err != nil {
		return nil, errors.Join(fmt.Errorf("joining the multicast group of %s: %w", a, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "multicast group"), nil
}

func (l Link) sockaddr(to MAC) *unix.SockaddrLinklayer {
	protocol := uint16(unix.ETH_P_ARP)
	if l.IPv6 {
		protocol = unix.ETH_P_IPV6
	}
	s := &unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, protocol)), Ifindex: l.Index}
	s.Halen = uint8(copy(s.Addr[:], to[:]))
	return s
}

// Conn sends and receives the messages of one Link.
type Conn struct {
	link Link
	file *os.File
}

// snapshotLength covers all fields that are decoded.
const snapshotLength = 64

// Open opens a packet socket in the calling thread's network namespace.
func Open(l Link) (*Conn, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("opening a packet socket: %w", err)
	}
	if l.IPv6 {
		err = keepOnlyNDP(fd)
	}
	if err = cmp.Or(err, unix.Bind(fd, l.sockaddr(MAC{}))); err != nil {
		return nil, errors.Join(fmt.Errorf("binding a packet socket: %w", err), unix.Close(fd))
	}
	return &Conn{l, os.NewFile(uintptr(fd), "packet socket")}, nil
}

// keepOnlyNDP keeps the machine's other IPv6 traffic out of the socket.
func keepOnlyNDP(fd int) error {
	const load, equal = unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ
	program := []unix.SockFilter{
		{Code: load, K: offsetNextHeader},
		{Code: equal, K: unix.IPPROTO_ICMPV6, Jf: 4},
		{Code: load, K: ipv6Header},
		{Code: equal, K: solicitation, Jt: 1},
		{Code: equal, K: advertisement, Jf: 1},
		{Code: unix.BPF_RET, K: snapshotLength},
		{Code: unix.BPF_RET},
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
}

// Send sends a message without waiting.
func (c *Conn) Send(m Message) error {
	encode := m.encodeARP
	if c.link.IPv6 {
		encode = m.encodeNDP
	}
	packet, to := encode(c.link.MAC)
	if !m.Multicast {
		to = m.Peer
	}
	raw, err := c.file.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = unix.Sendto(int(fd), packet, 0, c.link.sockaddr(to)) })
	return cmp.Or(closed, err)
}

// Receive returns the next message of another machine, or os.ErrDeadlineExceeded. The zero deadline never passes.
func (c *Conn) Receive(deadline time.Time) (m Message, err error) {
	raw, err := c.file.SyscallConn()
	if err == nil {
		err = c.file.SetReadDeadline(deadline)
	}
	packet := make([]byte, snapshotLength)
	for err == nil && m.Kind == 0 {
		ended := raw.Read(func(fd uintptr) bool {
			var n int
			var from unix.Sockaddr
			if n, from, err = unix.Recvfrom(int(fd), packet, 0); err == nil {
				m = c.decode(packet[:n], from)
			}
			return !errors.Is(err, unix.EAGAIN)
		})
		err = cmp.Or(ended, err)
	}
	return m, err
}

// decode ignores frames of VLANs on the interface, frames for other machines, and own frames that a bridge reflects.
func (c *Conn) decode(packet []byte, from unix.Sockaddr) (m Message) {
	s, ok := from.(*unix.SockaddrLinklayer)
	if !ok || s.Ifindex != c.link.Index || s.Pkttype > unix.PACKET_MULTICAST || MAC(s.Addr[:]) == c.link.MAC {
		return m
	}
	multicast := s.Pkttype != unix.PACKET_HOST
	if c.link.IPv6 {
		m = decodeNDP(packet, multicast)
	} else {
		m = decodeARP(packet)
	}
	m.Peer, m.Multicast = MAC(s.Addr[:]), multicast
	return m
}

// Close also ends a waiting Receive.
func (c *Conn) Close() error { return c.file.Close() }
