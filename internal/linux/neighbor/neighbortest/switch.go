package neighbortest

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

// Faults are the properties of a network.
type Faults struct {
	// Suppresses keeps announcements and probes of ARP from being flooded.
	Suppresses bool
	// Loss is the share of the broadcasts that a receiver misses.
	Loss float64
	// DropsFrames loses all frames.
	DropsFrames bool
}

// Networks are the faults under which an address must have one holder.
var Networks = map[string]Faults{
	"plain":                 {},
	"ARP suppression":       {Suppresses: true},
	"20 % broadcasts lost":  {Loss: 0.2},
	"all broadcasts lost":   {Loss: 1},
	"unknown types dropped": {DropsFrames: true},
}

// Port is a machine's link.
type Port struct {
	MAC neighbor.MAC
	// Cut loses all packets in both directions.
	Cut bool
	// Inbox has the messages that have arrived.
	Inbox []neighbor.Message
	// Peak is the largest number of ARP packets that the machine has sent within a second.
	Peak int

	recent []time.Time
}

// Switch connects ports.
type Switch struct {
	Faults
	ports  []*Port
	random rand.PCG
}

// Plug adds a port. Later ports have higher MACs.
func (s *Switch) Plug() *Port {
	s.ports = append(s.ports, &Port{MAC: neighbor.MAC{2, byte(len(s.ports))}})
	return s.ports[len(s.ports)-1]
}

// Send does what neighbor.Conn.Send does on a real link.
func (s *Switch) Send(from *Port, m neighbor.Message, also ...neighbor.MAC) {
	to := m.Peer
	m.Peer = from.MAC
	m.Marked = !m.Frame && m.Kind != neighbor.Reply && m.Kind != neighbor.Pause
	if !m.Frame {
		m.Sender = netip.Addr{}
		m.Grace = 0
		from.recent = append(slices.DeleteFunc(from.recent, func(t time.Time) bool { return time.Since(t) > time.Second }), time.Now())
		from.Peak = max(from.Peak, len(from.recent))
	}
	flooded := m.Multicast && (m.Frame || !s.Suppresses || m.Kind == neighbor.Request)
	for _, p := range s.ports {
		if p == from || p.Cut || from.Cut || (m.Frame && s.DropsFrames) {
			continue
		}
		if flooded && rand.New(&s.random).Float64() >= s.Loss {
			p.Inbox = append(p.Inbox, m)
		}
		isPeer := p.MAC == to && (m.Frame || !m.Multicast)
		getsCopy := m.Frame && slices.Contains(also, p.MAC)
		if isPeer || getsCopy {
			p.Inbox = append(p.Inbox, m)
		}
	}
}
