package nflog

import (
	"encoding/binary"
	"fmt"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// From linux/netfilter/nfnetlink_log.h.
const (
	packetMessage = unix.NFNL_SUBSYS_ULOG << 8
	configMessage = unix.NFNL_SUBSYS_ULOG<<8 | 1

	// Attributes of configMessage.
	commandAttribute   = 1
	modeAttribute      = 2
	thresholdAttribute = 5

	payloadAttribute = 9 // an attribute of packetMessage

	bind       = 1
	unbind     = 2
	copyPacket = 2
	headerSize = 4 // struct nfgenmsg
)

// queueBytes holds about 4,000 packets, because the kernel spends a page or two on each. Only the bytes in use take memory.
const queueBytes = 16 << 20

// Socket receives the packets of one group. Only one goroutine may use it.
type Socket struct {
	FD     int
	group  uint16
	buffer [8192]byte
}

// Open binds a group in the calling thread's network namespace. Each packet is delivered immediately, truncated to size
// bytes.
func Open(group uint16, size uint32) (*Socket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	s := &Socket{FD: fd, group: group}
	if err := s.bindGroup(size); err != nil {
		_ = unix.Close(fd) // the socket was never used, so only the first error matters
		return nil, fmt.Errorf("bind the netfilter log group %d: %w", group, err)
	}
	return s, nil
}

// bindGroup sets the socket's options, and subscribes it to its group.
func (s *Socket) bindGroup(size uint32) error {
	if err := unix.SetsockoptInt(s.FD, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, queueBytes); err != nil {
		return fmt.Errorf("set SO_RCVBUFFORCE: %w", err)
	}
	if err := unix.SetsockoptInt(s.FD, unix.SOL_NETLINK, unix.NETLINK_NO_ENOBUFS, 1); err != nil {
		return fmt.Errorf("set NETLINK_NO_ENOBUFS: %w", err)
	}
	return s.configure(
		netlink.Attribute{Type: commandAttribute, Data: []byte{bind}},
		netlink.Attribute{Type: modeAttribute, Data: append(binary.BigEndian.AppendUint32(nil, size), copyPacket, 0)},
		netlink.Attribute{Type: thresholdAttribute, Data: binary.BigEndian.AppendUint32(nil, 1)},
	)
}

// configure sends a configuration request. It needs no acknowledgment, because the kernel queues any error before the write
// returns.
func (s *Socket) configure(attributes ...netlink.Attribute) error {
	data, err := netlink.MarshalAttributes(attributes)
	if err != nil {
		return err
	}
	data = append(binary.BigEndian.AppendUint16([]byte{unix.AF_UNSPEC, unix.NFNETLINK_V0}, s.group), data...)
	request, err := netlink.Message{Data: data,
		Header: netlink.Header{Length: uint32(unix.NLMSG_HDRLEN + len(data)), Type: configMessage, Flags: netlink.Request}}.MarshalBinary()
	if err == nil {
		_, err = unix.Write(s.FD, request)
	}
	// An error that the kernel has queued takes precedence over err. A failed read yields no messages, so it looks like
	// an empty queue.
	for _, m := range s.read() {
		if m.Header.Type == unix.NLMSG_ERROR && len(m.Data) >= 4 {
			return unix.Errno(-int32(binary.NativeEndian.Uint32(m.Data)))
		}
	}
	return err
}

// read returns the messages of the next datagram. It returns none if nothing is queued or the read fails.
func (s *Socket) read() []syscall.NetlinkMessage {
	n, _ := unix.Read(s.FD, s.buffer[:])
	messages, _ := syscall.ParseNetlinkMessage(s.buffer[:max(n, 0)]) // the kernel has written them
	return messages
}

// Receive returns the next packet starting at its IP header, or nil if none is queued. The caller owns the bytes.
func (s *Socket) Receive() []byte {
	for _, m := range s.read() {
		if m.Header.Type != packetMessage || len(m.Data) < headerSize {
			continue
		}
		// A message that cannot be parsed has no attributes, and is skipped.
		attributes, _ := netlink.UnmarshalAttributes(m.Data[headerSize:])
		for _, a := range attributes {
			if a.Type == payloadAttribute {
				return a.Data
			}
		}
	}
	return nil
}

// Close frees the group at once, even while a child between fork and exec has the descriptor.
// It ignores errors, because the kernel also frees the group when the last descriptor is closed.
func (s *Socket) Close() {
	_ = s.configure(netlink.Attribute{Type: commandAttribute, Data: []byte{unbind}})
	_ = unix.Close(s.FD)
}
