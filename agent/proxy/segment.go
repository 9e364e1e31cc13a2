package proxy

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/rawip"
)

const (
	ipv4HeaderSize = 20
	ipv6HeaderSize = 40
	tcpHeaderSize  = 20
	// maxSynAck is the size of the longest IP and TCP headers.
	maxSynAck = 60 + 60
	rstFlag   = 0x04
	ackFlag   = 0x10
)

// segment is a TCP packet without a payload.
type segment struct {
	from, to netip.AddrPort
	ip, tcp  []byte // the headers
}

// parseSegment splits a packet into its headers. It rejects a packet with a payload or with IPv6 extension headers.
func parseSegment(packet []byte) (s segment, ok bool) {
	var size int
	var addresses []byte
	switch {
	case len(packet) >= ipv4HeaderSize && packet[0]>>4 == 4 && packet[9] == byte(tcp):
		size = max(int(packet[0]&0x0f)*4, ipv4HeaderSize)
		addresses = packet[12:20]
	case len(packet) >= ipv6HeaderSize && packet[0]>>4 == 6 && packet[6] == byte(tcp):
		size = ipv6HeaderSize
		addresses = packet[8:40]
	}
	if size == 0 || len(packet) < size+tcpHeaderSize {
		return s, false
	}
	tcpSize := int(packet[size+12]>>4) * 4 // the data offset
	if len(packet) != size+tcpSize {
		return s, false
	}
	s.ip = packet[:size]
	s.tcp = packet[size:]
	from, _ := netip.AddrFromSlice(addresses[:len(addresses)/2])
	to, _ := netip.AddrFromSlice(addresses[len(addresses)/2:])
	s.from = netip.AddrPortFrom(from, binary.BigEndian.Uint16(s.tcp))
	s.to = netip.AddrPortFrom(to, binary.BigEndian.Uint16(s.tcp[2:]))
	return s, true
}

// resets returns the two RST packets that abort a SYN-ACK's handshake, one for the client and one for the listener.
func (s segment) resets() (toClient, toListener segment) {
	sequence := binary.BigEndian.Uint32(s.tcp[4:]) + 1
	acknowledged := binary.BigEndian.Uint32(s.tcp[8:])
	header := func(sequence, acknowledged uint32) []byte {
		h := make([]byte, tcpHeaderSize)
		binary.BigEndian.PutUint32(h[4:], sequence)
		binary.BigEndian.PutUint32(h[8:], acknowledged)
		h[12] = tcpHeaderSize / 4 << 4
		h[13] = rstFlag | ackFlag
		return h
	}
	toClient = segment{from: s.from, to: s.to, ip: s.ip, tcp: header(sequence, acknowledged)}
	toListener = segment{from: s.to, to: s.from, ip: s.ip, tcp: header(acknowledged, sequence)}
	return toClient, toListener
}

// packet encodes the segment with its addresses, ports, length and checksum. For IPv4, the kernel fills in the rest of
// the IP header.
func (s segment) packet() []byte {
	packet := slices.Concat(s.ip, s.tcp)
	header := packet[len(s.ip):]
	addresses := slices.Concat(s.from.Addr().AsSlice(), s.to.Addr().AsSlice())
	if s.from.Addr().Is4() {
		copy(packet[12:], addresses)
	} else {
		binary.BigEndian.PutUint16(packet[4:], uint16(len(header)))
		copy(packet[8:], addresses)
	}
	binary.BigEndian.PutUint16(header, s.from.Port())
	binary.BigEndian.PutUint16(header[2:], s.to.Port())
	clear(header[16:18])
	binary.BigEndian.PutUint16(header[16:], rawip.Checksum(addresses, []byte{0, byte(tcp), 0, byte(len(header))}, header))
	return packet
}

// segmentSockets has a raw socket for each address family. The sockets are not transparent, so their packets are not held.
type segmentSockets map[int]int

// open creates a raw socket for each address family. If it fails, the caller must close those that are already open.
func (all segmentSockets) open(cfg *Config) error {
	for _, ip := range cfg.NodeIPs {
		anySource := rawip.Option{Level: unix.SOL_IP, Name: unix.IP_FREEBIND, Value: 1}
		if ip.Is6() {
			anySource = rawip.Option{Level: unix.SOL_IPV6, Name: unix.IPV6_FREEBIND, Value: 1}
		}
		fd, err := openSocket(cfg, ip, unix.SOCK_RAW, unix.IPPROTO_RAW, anySource)
		if err != nil {
			return err
		}
		all[familyOf(ip)] = fd
	}
	return nil
}

// send transmits the segments. It ignores errors, because TCP recovers from them as from any lost packet.
func (all segmentSockets) send(segments ...segment) {
	for _, s := range segments {
		if fd, ok := all[familyOf(s.to.Addr())]; ok {
			_ = rawip.SendDescriptor(fd, s.from.Addr(), s.to.Addr(), s.packet())
		}
	}
}
