package rawip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// Option is a socket option with an integer value.
type Option struct{ Level, Name, Value int }

// SetOptions sets options of a socket, and stops at the first error.
func SetOptions(socket syscall.RawConn, options ...Option) error {
	var err error
	controlErr := socket.Control(func(fd uintptr) { err = SetDescriptorOptions(int(fd), options...) })
	return errors.Join(controlErr, err)
}

// SetDescriptorOptions is SetOptions for a socket that package net does not own.
func SetDescriptorOptions(fd int, options ...Option) error {
	for _, o := range options {
		if err := unix.SetsockoptInt(fd, o.Level, o.Name, o.Value); err != nil {
			return fmt.Errorf("set socket option %d of level %d: %w", o.Name, o.Level, err)
		}
	}
	return nil
}

// Send sends the parts as the payload of one packet. It fails instead of waiting if the socket's buffer is full.
func Send(conn *net.IPConn, from, to netip.Addr, parts ...[]byte) error {
	socket, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := socket.Control(func(fd uintptr) { err = SendDescriptor(int(fd), from, to, parts...) })
	return errors.Join(controlErr, err)
}

// SendDescriptor is Send for a socket that package net does not own.
func SendDescriptor(fd int, from, to netip.Addr, parts ...[]byte) error {
	source := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: from.As16()})
	peer := unix.Sockaddr(&unix.SockaddrInet6{Addr: to.As16()})
	if from.Is4() && to.Is4() {
		source = unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from.As4()})
		peer = &unix.SockaddrInet4{Addr: to.As4()}
	}
	_, err := unix.SendmsgBuffers(fd, parts, source, peer, unix.MSG_DONTWAIT)
	return err
}

// Checksum returns the Internet checksum (RFC 1071) of the parts. Only the last part may have an odd length.
func Checksum(parts ...[]byte) uint16 {
	var sum uint64
	for _, b := range parts {
		for ; len(b) >= 4; b = b[4:] {
			sum += uint64(binary.BigEndian.Uint32(b))
		}
		var rest [4]byte
		copy(rest[:], b)
		sum += uint64(binary.BigEndian.Uint32(rest[:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
