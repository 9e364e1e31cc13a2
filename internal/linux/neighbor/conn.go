package neighbor

import (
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
		return nil, fmt.Errorf("opening an IPv6 socket: %w", err)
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
	inNetworkOrder := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, protocol))
	s := &unix.SockaddrLinklayer{Protocol: inNetworkOrder, Ifindex: l.Index}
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
	// frameBuffer is the size of the receive queue for frames. It is large so that frames about many addresses survive a
	// stall.
	frameBuffer = 2 << 20
)

// Open opens packet sockets in the calling thread's network namespace.
func Open(l Link) (*Conn, error) {
	ready, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("creating an epoll instance: %w", err)
	}
	// The first failure skips the remaining steps, and closes whatever was opened.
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
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, frameBuffer) // not allowed in a user namespace; the default works too
	} else if l.IPv6 {
		if err := keepOnlyNDP(fd); err != nil {
			return fd, fmt.Errorf("attaching the filter: %w", err)
		}
	}
	if err := unix.Bind(fd, l.sockaddr(frames, MAC{})); err != nil {
		return fd, fmt.Errorf("binding to the interface: %w", err)
	}
	return fd, unix.EpollCtl(ready, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN})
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

// Send sends a message without blocking. Because networks lose broadcasts, a frame is sent by unicast to its Peer and to
// the given machines, even if it is also a multicast.
func (c *Conn) Send(m Message, also ...MAC) error {
	packet, receivers := c.encode(m, also)
	raw, err := c.ready.SyscallConn()
	if err != nil {
		return err
	}
	var firstErr error
	err = raw.Control(func(uintptr) {
		// A failure for one receiver must not keep the message from the others.
		for _, to := range receivers {
			err := unix.Sendto(c.packets, packet, 0, c.link.sockaddr(m.Frame, to))
			queueFull := errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.EAGAIN) // treated as a lost packet
			if firstErr == nil && !queueFull {
				firstErr = err
			}
		}
	})
	if err != nil {
		return err
	}
	return firstErr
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

// Receive returns the next message from another machine, or os.ErrDeadlineExceeded. A zero deadline means no timeout. A
// message that is already queued is returned even after the deadline, and frames take priority.
func (c *Conn) Receive(deadline time.Time) (Message, error) {
	raw, err := c.ready.SyscallConn()
	if err != nil {
		return Message{}, err
	}
	if err := c.ready.SetReadDeadline(deadline); err != nil {
		return Message{}, err
	}

	packet := make([]byte, snapshotLength)
	var m Message
	var readErr error
	read := func(uintptr) (done bool) {
		m, readErr = c.readQueued(packet)
		return !errors.Is(readErr, unix.EAGAIN)
	}
	// An error from waiting, such as the deadline, takes precedence over the last error from reading.
	waitErr := raw.Read(read)
	if errors.Is(waitErr, os.ErrDeadlineExceeded) {
		// Once the deadline has passed, raw.Read does not call read, so check the queues one more time.
		err := raw.Control(func(fd uintptr) { read(fd) })
		if err == nil && readErr == nil {
			return m, nil
		}
	}
	if waitErr != nil {
		return m, waitErr
	}
	return m, readErr
}

// readQueued returns the next valid message from either socket, or EAGAIN if both queues are empty.
func (c *Conn) readQueued(buffer []byte) (Message, error) {
	for {
		m, err := c.read(c.frames, buffer)
		if errors.Is(err, unix.EAGAIN) {
			m, err = c.read(c.packets, buffer)
		}
		if err != nil || m.Kind != 0 {
			return m, err
		}
	}
}

// read reads one packet. It returns the zero message for packets from VLANs on the interface, packets for other machines,
// and this machine's own packets that a bridge has reflected.
func (c *Conn) read(fd int, buffer []byte) (m Message, err error) {
	n, from, err := unix.Recvfrom(fd, buffer, 0)
	if err != nil {
		return m, err
	}
	s, ok := from.(*unix.SockaddrLinklayer)
	if !ok || s.Ifindex != c.link.Index || s.Pkttype > unix.PACKET_MULTICAST || MAC(s.Addr[:]) == c.link.MAC {
		return m, nil
	}
	multicast := s.Pkttype != unix.PACKET_HOST
	switch {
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

// Close closes the sockets, and interrupts a blocked Receive.
func (c *Conn) Close() error {
	if err := c.ready.Close(); err != nil { // waits for each Send and Receive that uses the sockets
		return err
	}
	return errors.Join(unix.Close(c.frames), unix.Close(c.packets))
}
