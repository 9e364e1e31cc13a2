package neighbor

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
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

// Neighbors returns the MACs that the kernel knows on the link, for addresses of both families. It sends no packet.
func (l Link) Neighbors() map[netip.Addr]MAC {
	entries, _ := netlink.NeighList(l.Index, netlink.FAMILY_ALL) // a missing machine still gets the broadcasts
	known := map[netip.Addr]MAC{}
	for _, e := range entries {
		if ip, ok := netip.AddrFromSlice(e.IP); ok && len(e.HardwareAddr) == len(MAC{}) {
			known[ip.Unmap()] = MAC(e.HardwareAddr)
		}
	}
	return known
}

func (l Link) sockaddr(frame bool, to MAC) *unix.SockaddrLinklayer {
	protocol := uint16(unix.ETH_P_ARP)
	if frame {
		protocol = frameType
	} else if l.IPv6 {
		protocol = unix.ETH_P_IPV6
	}
	s := &unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, protocol)), Ifindex: l.Index}
	s.Halen = uint8(copy(s.Addr[:], to[:]))
	return s
}

// Conn sends and receives the messages of one Link.
type Conn struct {
	link Link
	// ready is an epoll instance of both sockets. One socket for all EtherTypes would slow down all traffic of the link.
	ready           *os.File
	frames, packets int
}

const (
	// snapshotLength covers all fields that are decoded.
	snapshotLength = 64
	// frameBuffer is the size of the queue in which frames about many addresses outlast a stall.
	frameBuffer = 2 << 20
)

// Open opens packet sockets in the calling thread's network namespace.
func Open(l Link) (*Conn, error) {
	ready, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("creating an epoll instance: %w", err)
	}
	err = unix.SetNonblock(ready, true)
	c := &Conn{link: l, ready: os.NewFile(uintptr(ready), "packet sockets"), frames: -1, packets: -1}
	if err == nil {
		c.frames, err = l.listen(true, ready)
	}
	if err == nil {
		c.packets, err = l.listen(false, ready)
	}
	if err != nil {
		_ = c.Close() // fails for a socket that was not opened
		return nil, fmt.Errorf("opening a packet socket: %w", err)
	}
	return c, nil
}

// listen opens a socket and adds it to an epoll instance. The caller closes the socket, also after an error.
func (l Link) listen(frames bool, ready int) (int, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	if frames {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, frameBuffer) // refused in a user namespace; the default works too
	} else if l.IPv6 {
		err = keepOnlyNDP(fd)
	}
	return fd, cmp.Or(err, unix.Bind(fd, l.sockaddr(frames, MAC{})),
		unix.EpollCtl(ready, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN}))
}

// keepOnlyNDP keeps the machine's other IPv6 traffic out of the socket.
func keepOnlyNDP(fd int) error {
	const (
		load  = unix.BPF_LD | unix.BPF_B | unix.BPF_ABS
		equal = unix.BPF_JMP | unix.BPF_JEQ
	)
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

// Send sends a message without waiting. A frame goes by unicast to its Peer and to the given machines, also if it is a
// multicast, because networks lose broadcasts.
func (c *Conn) Send(m Message, also ...MAC) error {
	packet, receivers := c.encode(m, also)
	raw, err := c.ready.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(uintptr) {
		for _, to := range receivers {
			failure := unix.Sendto(c.packets, packet, 0, c.link.sockaddr(m.Frame, to))
			if !errors.Is(failure, unix.ENOBUFS) && !errors.Is(failure, unix.EAGAIN) { // a full queue is a lost packet
				err = cmp.Or(err, failure)
			}
		}
	})
	return cmp.Or(closed, err)
}

func (c *Conn) encode(m Message, also []MAC) (packet []byte, receivers []MAC) {
	group := broadcast
	switch {
	case m.Frame:
		packet = m.encodeFrame()
		receivers = slices.DeleteFunc(slices.Clone(also), func(to MAC) bool { return to == m.Peer })
	case c.link.IPv6:
		packet, group = m.encodeNDP(c.link.MAC)
	default:
		packet, group = m.encodeARP(c.link.MAC)
	}
	if m.Multicast {
		receivers = append(receivers, group)
	}
	if m.Peer != (MAC{}) && (m.Frame || !m.Multicast) {
		receivers = append(receivers, m.Peer)
	}
	return packet, receivers
}

// Receive returns the next message of another machine, or os.ErrDeadlineExceeded. The zero deadline never passes.
// A waiting message is returned also after the deadline, and frames come first.
func (c *Conn) Receive(deadline time.Time) (m Message, err error) {
	raw, err := c.ready.SyscallConn()
	if err == nil {
		err = c.ready.SetReadDeadline(deadline)
	}
	packet := make([]byte, snapshotLength)
	read := func(uintptr) bool {
		for m, err = (Message{}), nil; err == nil && m.Kind == 0; {
			m, err = c.read(c.frames, packet)
			if errors.Is(err, unix.EAGAIN) {
				m, err = c.read(c.packets, packet)
			}
		}
		return !errors.Is(err, unix.EAGAIN)
	}
	if err != nil {
		return m, err
	}
	ended := raw.Read(read)
	if errors.Is(ended, os.ErrDeadlineExceeded) && raw.Control(func(fd uintptr) { read(fd) }) == nil && err == nil {
		return m, nil
	}
	return m, cmp.Or(ended, err)
}

// read ignores packets of VLANs on the interface, packets for other machines, and own packets that a bridge reflects.
func (c *Conn) read(fd int, buffer []byte) (m Message, err error) {
	n, from, err := unix.Recvfrom(fd, buffer, 0)
	s, ok := from.(*unix.SockaddrLinklayer)
	if err != nil || !ok || s.Ifindex != c.link.Index || s.Pkttype > unix.PACKET_MULTICAST || MAC(s.Addr[:]) == c.link.MAC {
		return m, err
	}
	switch multicast := s.Pkttype != unix.PACKET_HOST; {
	case fd == c.frames:
		m = decodeFrame(buffer[:n])
	case c.link.IPv6:
		m = decodeNDP(buffer[:n], multicast)
		m.Multicast = multicast
	default:
		m = decodeARP(buffer[:n])
		m.Multicast = multicast
	}
	m.Peer = MAC(s.Addr[:])
	return m, nil
}

// Close also ends a waiting Receive.
func (c *Conn) Close() error {
	if err := c.ready.Close(); err != nil { // waits for each Send and Receive that uses the sockets
		return err
	}
	return errors.Join(unix.Close(c.frames), unix.Close(c.packets))
}
