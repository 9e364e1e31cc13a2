package virtualip

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

// servers has the MAC of each other server, or the zero MAC while it is unknown.
type servers map[netip.Addr]neighbor.MAC

// update follows the members. It keeps known MACs, because the kernel forgets the MAC of a machine that was silent.
func (s servers) update(members []netip.AddrPort, own netip.Addr, link neighbor.Link) {
	known := maps.Clone(s)
	clear(s)
	for _, m := range members {
		s[m.Addr()] = known[m.Addr()]
	}
	delete(s, own)
	if len(s.receivers()) < len(s) {
		for ip, mac := range link.Neighbors() {
			s.learn(ip, mac)
		}
	}
}

func (s servers) learn(ip netip.Addr, mac neighbor.MAC) {
	if _, member := s[ip]; member {
		s[ip] = mac
	}
}

func (s servers) receivers() []neighbor.MAC {
	return slices.DeleteFunc(slices.Collect(maps.Values(s)), func(mac neighbor.MAC) bool { return mac == neighbor.MAC{} })
}
