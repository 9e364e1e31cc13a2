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

// parseSegment refuses a packet with a payload or with IPv6 extension headers.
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
	if size == 0 || len(packet) < size+tcpHeaderSize || len(packet) != size+int(packet[size+12]>>4)*4 {
		return s, false
	}
	s.ip = packet[:size]
	s.tcp = packet[size:]
	from, _ := netip.AddrFromSlice(addresses[:len(addresses)/2])
	to, _ := netip.AddrFromSlice(addresses[len(addresses)/2:])
	s.from, s.to = netip.AddrPortFrom(from, binary.BigEndian.Uint16(s.tcp)), netip.AddrPortFrom(to, binary.BigEndian.Uint16(s.tcp[2:]))
	return s, true
}

// resets returns the packets that end the handshake of a SYN-ACK at its two ends.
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
	return segment{s.from, s.to, s.ip, header(sequence, acknowledged)}, segment{s.to, s.from, s.ip, header(acknowledged, sequence)}
}

// packet writes addresses, ports, lengths and the checksum. The kernel completes the header of IPv4.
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

// send treats a failure as a lost packet, which TCP repeats.
func (all segmentSockets) send(segments ...segment) {
	for _, s := range segments {
		if fd, ok := all[familyOf(s.to.Addr())]; ok {
			_ = rawip.SendDescriptor(fd, s.from.Addr(), s.to.Addr(), s.packet())
		}
	}
}
