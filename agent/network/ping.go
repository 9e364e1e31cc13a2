package network

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/holt-project/holt/internal/linux/rawip"
)

const (
	pingPayload = "holt path check"
	// pingTries allows for packet loss, and lets the kernel learn a path MTU from the first try.
	pingTries   = 3
	pingTimeout = 700 * time.Millisecond
)

// ping is an ICMP echo request whose IP packet has this size.
type ping struct {
	to   netip.Addr
	size int
}

func ipHeaderSize(a netip.Addr) int {
	if a.Is6() {
		return 40
	}
	return 20
}

// ping sends the requests from the node's pod address, and adds those that are answered to the set.
func (s *probeSocket) ping(requests []ping, answered map[ping]bool) {
	for range pingTries {
		waiting := map[ping]bool{}
		for _, request := range requests {
			if !answered[request] {
				waiting[request] = true
				s.sendPing(request)
			}
		}
		_ = s.conn.SetReadDeadline(time.Now().Add(pingTimeout)) // fails only on a closed socket
		for len(waiting) > 0 {
			reply, err := s.readPing()
			if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
				break
			}
			if waiting[reply] {
				answered[reply] = true
				delete(waiting, reply)
			}
		}
	}
}

func (s *probeSocket) sendPing(request ping) {
	message := make([]byte, max(request.size-ipHeaderSize(request.to), echoHeader+len(pingPayload)))
	message[0] = s.icmp.request
	copy(message[echoHeader:], pingPayload)
	if request.to.Is4() { // the kernel computes the checksum for ICMPv6
		binary.BigEndian.PutUint16(message[2:], rawip.Checksum(message))
	}
	_ = rawip.Send(s.conn, s.podAddr, request.to, message) // the same as a lost message
}

// readPing returns the request that the next packet answers. It returns the zero value for an unrelated packet.
func (s *probeSocket) readPing() (ping, error) {
	var message [usualMTU]byte
	size, sender, err := s.conn.ReadFromIP(message[:])
	if err != nil || size < echoHeader || message[0] != s.icmp.reply || !bytes.HasPrefix(message[echoHeader:size], []byte(pingPayload)) {
		return ping{}, err
	}
	from, _ := netip.AddrFromSlice(sender.IP)
	from = from.Unmap()
	return ping{from, size + ipHeaderSize(from)}, nil
}
