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
	// slowRoundTrip is more than the 40 ms for which the kernel of a starved peer may delay an acknowledgement.
	slowRoundTrip = 100 * time.Millisecond
	// A path is lossy if it loses lossyPercent of at least minSegments.
	lossyPercent = 5
	minSegments  = 100
	// A connection's figures are out of date if nothing was acknowledged for staleAfter.
	staleAfter = 10 * time.Second
)

// NetworkRemedy is what helps with a slow path.
const NetworkRemedy = "use a cable instead of Wi-Fi, take other traffic off the link, or move the machines closer together"

// Path is what the kernel has measured on the open TCP connections to one address. The figures do not depend on how fast
// the processes are.
type Path struct {
	// RoundTrip is that of the fastest connection.
	RoundTrip time.Duration
	// Sent counts segments, and Lost the segments that had to be sent again.
	Sent, Lost int
}

// Paths returns the paths to the addresses that match, as the calling thread's network namespace has them.
func Paths(matches func(netip.AddrPort) bool) (map[netip.AddrPort]Path, error) {
	paths := map[netip.AddrPort]Path{}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		sockets, err := netlink.SocketDiagTCPInfo(family)
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return paths, fmt.Errorf("list TCP connections: %w", err)
		}
		for _, s := range sockets {
			ip, _ := netip.AddrFromSlice(s.InetDiagMsg.ID.Destination)
			to, info := netip.AddrPortFrom(ip.Unmap(), s.InetDiagMsg.ID.DestinationPort), s.TCPInfo
			if info == nil || info.State != netlink.TCP_ESTABLISHED || !matches(to) ||
				time.Duration(info.Last_ack_recv)*time.Millisecond > staleAfter {
				continue
			}
			p, known := paths[to]
			if rtt := time.Duration(info.Rtt) * time.Microsecond; !known || rtt < p.RoundTrip {
				p.RoundTrip = rtt
			}
			p.Sent += int(info.Data_segs_out)
			p.Lost += max(0, int(info.Total_retrans)-int(info.Dsack_dups)) // a duplicate shows that the first had arrived
			paths[to] = p
		}
	}
	return paths, nil
}

// Fault says what is wrong with the path to a peer, without the remedy. It is empty for a good path.
func (p Path) Fault(peer string) string {
	switch {
	case p.RoundTrip > slowRoundTrip:
		return fmt.Sprintf("a round trip to %s takes %s", peer, p.RoundTrip.Round(time.Millisecond))
	case p.Sent >= minSegments && 100*p.Lost >= lossyPercent*p.Sent:
		return fmt.Sprintf("%d%% of the packets to %s are lost", 100*p.Lost/p.Sent, peer)
	}
	return ""
}
