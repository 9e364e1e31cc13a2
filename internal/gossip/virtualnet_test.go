package gossip

import (
	"bytes"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// virtualNet carries gossip in virtual time. It loses one datagram in a hundred. A host that is down answers nothing.
type virtualNet struct {
	hosts sync.Map // *virtualHost by address
}

// virtualHost is a memberlist.Transport.
type virtualHost struct {
	net     *virtualNet
	address netip.AddrPort
	packets chan *memberlist.Packet
	streams chan net.Conn
	dials   atomic.Int32
}

func (n *virtualNet) add(address netip.AddrPort) *virtualHost {
	h := &virtualHost{net: n, address: address, packets: make(chan *memberlist.Packet, 256), streams: make(chan net.Conn)}
	n.hosts.Store(address.String(), h)
	return h
}

// reach returns nil if either end is down.
func (h *virtualHost) reach(address string) *virtualHost {
	self, _ := h.net.hosts.Load(h.address.String())
	if peer, ok := h.net.hosts.Load(address); ok && self == h {
		return peer.(*virtualHost)
	}
	return nil
}

func (h *virtualHost) WriteTo(data []byte, address string) (time.Time, error) {
	if peer := h.reach(address); peer != nil && rand.N(100) > 0 {
		select {
		case peer.packets <- &memberlist.Packet{Buf: bytes.Clone(data), From: net.UDPAddrFromAddrPort(h.address), Timestamp: time.Now()}:
		default: // as a full socket
		}
	}
	return time.Now(), nil
}

func (h *virtualHost) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	h.dials.Add(1)
	var accept chan net.Conn
	if peer := h.reach(address); peer != nil {
		accept = peer.streams
	}
	near, far := net.Pipe()
	select {
	case accept <- far:
		return near, nil
	case <-time.After(timeout):
		return nil, os.ErrDeadlineExceeded
	}
}

func (h *virtualHost) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return h.address.Addr().AsSlice(), int(h.address.Port()), nil
}

func (h *virtualHost) PacketCh() <-chan *memberlist.Packet { return h.packets }
func (h *virtualHost) StreamCh() <-chan net.Conn           { return h.streams }

func (h *virtualHost) Shutdown() error {
	h.net.hosts.CompareAndDelete(h.address.String(), h)
	return nil
}
