package gossip

import (
	"net"
	"slices"
	"strings"
)

// Hosts returns the sorted IP addresses of the live members of a role.
func (p *Pool) Hosts(role string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var hosts []string
	for member, address := range p.alive {
		// A malformed address is skipped.
		if host, _, err := net.SplitHostPort(address); err == nil && strings.HasPrefix(member, MemberName(role, "")) {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return hosts
}
