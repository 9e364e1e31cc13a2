package proxy

import (
	"cmp"
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/rawip"
)

const (
	// socketBuffer is the size of the socket buffers that all UDP Services and DNS share.
	socketBuffer = 4 << 20
	// batchSize is the maximum number of datagrams per system call.
	batchSize = 32
	// maxDatagram exceeds the largest payload of UDP.
	maxDatagram   = 1 << 16
	udpHeaderSize = 8
)

// sessionKey identifies a UDP client's traffic to one destination.
type sessionKey struct{ client, to netip.AddrPort }

// pollable is a descriptor in Go's poller. It may be closed while other goroutines use it.
type pollable struct {
	file *os.File
	raw  syscall.RawConn
}

func newPollable(fd int) pollable {
	file := os.NewFile(uintptr(fd), "socket")
	raw, _ := file.SyscallConn() // fails only for a nil file
	return pollable{file, raw}
}

// interrupt makes pending and future reads fail.
func (p pollable) interrupt() { _ = p.file.SetReadDeadline(time.Unix(1, 0)) }

// datagramSocket is the proxy's side towards the UDP clients of one IP family.
type datagramSocket struct {
	addr     netip.AddrPort
	listener pollable
	// replies is a raw socket, because a UDP socket cannot bind a Service's address while another program listens on the
	// same port of the wildcard address.
	replies pollable

	// Only the goroutine that receives uses the rest.
	backlog int // bytes in the queue behind the current batch
	headers [batchSize]mmsghdr
	inbox   [batchSize]envelope
	buffers []byte // mapped, so that only the pages that datagrams have filled take memory
}

// envelope holds the memory that a message's header points to.
type envelope struct {
	vectors [2]unix.Iovec
	control [64]byte
	peer    sockaddr
	udp     [udpHeaderSize]byte
}

func vector(b []byte) (v unix.Iovec) {
	if len(b) > 0 {
		v.Base = &b[0]
		v.SetLen(len(b))
	}
	return v
}

func (e *envelope) header(controlSize int) (h mmsghdr) {
	h.Name = &e.peer[0]
	h.Namelen = uint32(len(e.peer))
	h.Iov = &e.vectors[0]
	h.Control = &e.control[0]
	h.SetIovlen(len(e.vectors))
	h.SetControllen(controlSize)
	return h
}

func openDatagramListener(cfg *Config, ip netip.Addr) (int, netip.AddrPort, error) {
	originalDestination := rawip.Option{Level: unix.SOL_IP, Name: unix.IP_RECVORIGDSTADDR, Value: 1}
	if ip.Is6() {
		originalDestination = rawip.Option{Level: unix.SOL_IPV6, Name: unix.IPV6_RECVORIGDSTADDR, Value: 1}
	}
	return openBound(cfg, netip.AddrPortFrom(ip, 0), unix.SOCK_DGRAM, udp, originalDestination,
		rawip.Option{Level: unix.SOL_SOCKET, Name: unix.SO_RCVBUFFORCE, Value: socketBuffer})
}

// newDatagramSocket takes ownership of the listener, and closes it on failure.
func newDatagramSocket(cfg *Config, listener int, addr netip.AddrPort) (*datagramSocket, error) {
	// A raw socket gets a copy of every UDP packet to its address. Nothing reads them, so its receive buffer is minimal.
	replies, _, err := openBound(cfg, netip.AddrPortFrom(addr.Addr(), 0), unix.SOCK_RAW, udp,
		rawip.Option{Level: unix.SOL_SOCKET, Name: unix.SO_RCVBUF}, rawip.Option{Level: unix.SOL_SOCKET, Name: unix.SO_SNDBUFFORCE, Value: socketBuffer})
	if err != nil {
		closeFD(listener)
		return nil, err
	}
	// A blocking descriptor stays out of Go's poller, which would otherwise wake up for every sent packet. Sends still
	// never block, because they use MSG_DONTWAIT.
	_ = unix.SetNonblock(replies, false) // a failure only costs those wakeups
	s := &datagramSocket{addr: addr, listener: newPollable(listener), replies: newPollable(replies)}
	if s.buffers, err = unix.Mmap(-1, 0, batchSize*maxDatagram, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON); err != nil {
		s.close()
		return nil, err
	}
	_ = unix.Madvise(s.buffers, unix.MADV_NOHUGEPAGE) // only saves memory
	for i := range s.inbox {
		e := &s.inbox[i]
		e.vectors[0] = vector(s.buffers[i*maxDatagram:][:maxDatagram])
		s.headers[i] = e.header(len(e.control))
	}
	return s, nil
}

func (s *datagramSocket) close() {
	// All three are released even if one fails, and nothing could be done about a failure.
	_ = errors.Join(s.listener.file.Close(), s.replies.file.Close(), unix.Munmap(s.buffers))
}

// receive calls handle for each datagram and flush after each batch, until the listener's deadline.
// A payload is valid until handle returns.
func (s *datagramSocket) receive(handle func(sessionKey, []byte), flush func()) {
	batch := func(fd uintptr) (again bool) {
		// A failed read yields no datagrams, and is repeated unless the error is EAGAIN.
		n, err := mmsg(unix.SYS_RECVMMSG, fd, s.headers[:])
		s.backlog = 0
		if n == batchSize {
			s.backlog = queued(fd) // 0 if it cannot be read
		}
		for i := range n {
			e := &s.inbox[i]
			h := &s.headers[i]
			if int(h.Controllen) > unix.CmsgLen(0) { // the original destination is the only control message
				to := (*sockaddr)(e.control[unix.CmsgLen(0):])
				handle(sessionKey{e.peer.addrPort(), to.addrPort()}, s.buffers[i*maxDatagram:][:h.size])
			}
			*h = e.header(len(e.control))
		}
		flush()
		return n == batchSize || (err != nil && err != unix.EAGAIN)
	}
	// Read fails only when the deadline has passed or the listener is closed.
	for s.listener.raw.Read(batch) == nil {
	}
}

// reply fills in a datagram to a client, from the address that the client sent to.
func (e *envelope) reply(key sessionKey, payload []byte) mmsghdr {
	from := key.to.Addr().As16()
	to := key.client.Addr().As16()
	source := from[:]
	client := to[:]
	level := unix.SOL_IPV6
	kind := unix.IPV6_PKTINFO
	size := unix.SizeofInet6Pktinfo
	offset := 0
	if key.to.Addr().Is4() {
		source = from[12:]
		client = to[12:]
		level = unix.SOL_IP
		kind = unix.IP_PKTINFO
		size = unix.SizeofInet4Pktinfo
		offset = 4
	}

	*e = envelope{peer: sockaddrOf(netip.AddrPortFrom(key.client.Addr(), 0)), vectors: [2]unix.Iovec{vector(e.udp[:]), vector(payload)}}
	copy(controlMessage(e.control[:], level, kind, size)[offset:], source)

	binary.BigEndian.PutUint16(e.udp[0:], key.to.Port())
	binary.BigEndian.PutUint16(e.udp[2:], key.client.Port())
	binary.BigEndian.PutUint16(e.udp[4:], uint16(udpHeaderSize+len(payload)))
	// The IPv4 and IPv6 pseudo-headers sum the same way. A sum of zero is sent as 0xffff, because zero means no checksum.
	sum := rawip.Checksum(source, client, []byte{0, unix.IPPROTO_UDP}, e.udp[4:6], e.udp[:], payload)
	binary.BigEndian.PutUint16(e.udp[6:], cmp.Or(sum, 0xffff))
	return e.header(unix.CmsgSpace(size))
}

// send sends replies. A failure is a lost datagram. It may be called concurrently.
func (s *datagramSocket) send(replies ...mmsghdr) {
	_ = s.replies.raw.Control(func(fd uintptr) {
		for rest := replies; len(rest) > 0; {
			n, _ := mmsg(unix.SYS_SENDMMSG, fd, rest)
			rest = rest[max(n, 1):] // if nothing was sent, skip the datagram that failed
		}
	})
}
