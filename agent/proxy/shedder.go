package proxy

import "net/netip"

const (
	// shedAbove is the backlog at which floods are dropped. The kernel doubles socketBuffer, so three quarters stay free.
	shedAbove = socketBuffer / 2
	// halfLife is the amount of work after which all counts are halved. A datagram counts as one unit, plus one for each
	// KiB.
	halfLife = 4096
)

// shedder keeps a flood from filling the receive queue that all UDP Services share. It drops the datagrams of the busiest
// flows, which is much cheaper than relaying them. It does nothing while there is no backlog.
type shedder struct {
	work    map[netip.AddrPort]int
	busiest int // the largest value in work
	total   int // the work since the last halving
}

// drops counts a datagram, and reports whether to drop it. backlog is the bytes in the queue behind it.
func (s *shedder) drops(flow netip.AddrPort, size, backlog int) bool {
	if backlog == 0 {
		*s = shedder{}
		return false
	}
	if s.work == nil {
		s.work = map[netip.AddrPort]int{}
	}
	units := 1 + size>>10
	s.total += units
	if s.total > halfLife {
		s.halve()
	}
	own := s.work[flow] + units
	s.work[flow] = own
	s.busiest = max(s.busiest, own)
	return backlog > shedAbove && own > max(s.busiest/2, batchSize)
}

func (s *shedder) halve() {
	s.total = 0
	s.busiest /= 2
	for flow, units := range s.work {
		s.work[flow] = units / 2
		if units < 2 {
			delete(s.work, flow)
		}
	}
}

// shed drops a datagram of a flood. A flow is a Service's destination, or one client of DNS.
func (u *udpRelay) shed(key sessionKey, size int) bool {
	flow := key.to
	if flow == u.cfg.DNSAddr {
		flow = netip.AddrPortFrom(key.client.Addr(), 0)
	}
	if !u.shedder.drops(flow, size, u.socket.backlog) {
		return false
	}
	r := u.table.find(destination{udp, key.to})
	if r == nil {
		return true
	}
	dropped := r.stats.failures[overLimit].Add(1)
	if dropped%halfLife == 1 {
		u.warnings.warn("UDP traffic exceeds what the node can relay, so datagrams to the busiest destination are being dropped; "+
			"spread its clients over more nodes", "destination", key.to, "client", key.client.Addr())
	}
	return true
}
