//go:build linux

package slowness

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	// slowRoundTrip is more than the 40 ms for which the kernel of a starved peer may delay an acknowledgment.
	slowRoundTrip = 100 * time.Millisecond
	// A path is lossy if it loses lossyPercent of its segments, and at least minLost.
	lossyPercent = 5
	minLost      = 10
	// A connection's figures are out of date if nothing was acknowledged for staleAfter.
	staleAfter = 10 * time.Second
)

// NetworkAdvice is what helps with a slow path.
const NetworkAdvice = "move the machines closer together, take other traffic off the link, or replace any Wi-Fi with a cable"

// Path is what the kernel has measured on the open TCP connections to one address. The figures do not depend on how fast
// the processes are.
type Path struct {
	// RoundTrip is that of the busiest connection. The kernel's estimate for a quiet connection follows a change late.
	RoundTrip time.Duration
	// Sent counts segments, and Lost the segments that had to be sent again.
	Sent, Lost int
}

// Connections lists open TCP connections at one moment, by the kernel's cookie.
type Connections map[[2]uint32]connection

type connection struct {
	to        netip.AddrPort
	stale     bool
	roundTrip time.Duration
	// The counters begin with the connection, and wrap around.
	sent, resent, duplicates uint32
}

// List returns the connections to the addresses that match, as the calling thread's network namespace has them.
func List(matches func(netip.AddrPort) bool) (Connections, error) {
	list := Connections{}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		// An interrupted dump may miss some connections, but the ones that it returns are still usable.
		sockets, err := netlink.SocketDiagTCPInfo(family)
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return list, fmt.Errorf("list TCP connections: %w", err)
		}
		for _, s := range sockets {
			id := s.InetDiagMsg.ID
			info := s.TCPInfo
			// The kernel's addresses always have a valid length.
			ip, _ := netip.AddrFromSlice(id.Destination)
			to := netip.AddrPortFrom(ip.Unmap(), id.DestinationPort)
			if info == nil || info.State != netlink.TCP_ESTABLISHED || !matches(to) {
				continue
			}
			list[id.Cookie] = connection{
				to:         to,
				stale:      time.Duration(info.Last_ack_recv)*time.Millisecond > staleAfter,
				roundTrip:  time.Duration(info.Rtt) * time.Microsecond,
				sent:       info.Data_segs_out,
				resent:     info.Total_retrans,
				duplicates: info.Dsack_dups,
			}
		}
	}
	return list, nil
}

// Paths summarizes the connections by address. It counts only the segments sent since the earlier list, because a
// connection's long history without loss would hide a recent problem. Without an earlier list, it counts all segments.
func (c Connections) Paths(earlier Connections) map[netip.AddrPort]Path {
	paths := map[netip.AddrPort]Path{}
	busiest := map[netip.AddrPort]int{}
	for cookie, now := range c {
		if now.stale {
			continue
		}
		p := paths[now.to]
		before := earlier[cookie]
		sent := int(now.sent - before.sent)
		if sent > busiest[now.to] {
			p.RoundTrip = now.roundTrip
			busiest[now.to] = sent
		}
		p.Sent += sent
		// A duplicate shows that the first segment had arrived.
		p.Lost += max(0, int(now.resent-before.resent)-int(now.duplicates-before.duplicates))
		paths[now.to] = p
	}
	return paths
}

// Fault says what is wrong with the path to a peer, without suggesting a fix. It is empty for a good path.
func (p Path) Fault(peer string) string {
	switch {
	case p.RoundTrip > slowRoundTrip:
		return fmt.Sprintf("a round trip to %s takes %s", peer, p.RoundTrip.Round(time.Millisecond))
	case p.Lost >= minLost && 100*p.Lost >= lossyPercent*p.Sent:
		return fmt.Sprintf("%d%% of the packets to %s are lost", 100*p.Lost/max(p.Sent, p.Lost), peer)
	}
	return ""
}
