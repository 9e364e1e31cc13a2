//go:build linux

package networkpolicy

import (
	"errors"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// lateReplySweeps is the number of later sweeps that look for a deleted flow which its server has opened again.
const lateReplySweeps = 5

type addrSet map[netip.Addr]bool

// flowDirection identifies the packets of one direction of a tracked connection.
type flowDirection struct {
	protocol uint8
	from, to netip.AddrPort
}

func directionOf(tuple netlink.IPTuple) flowDirection {
	return flowDirection{
		protocol: tuple.Protocol,
		from:     netip.AddrPortFrom(addrOf(tuple.SrcIP), tuple.SrcPort),
		to:       netip.AddrPortFrom(addrOf(tuple.DstIP), tuple.DstPort),
	}
}

func addrOf(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

// lateReplies holds the reply directions of deleted flows, each with the number of sweeps that will still look for it.
//
// If a server replies after its client's flow has been deleted, the kernel tracks the reply as a connection that the
// server has opened. The pod that now has the client's address could then keep using it.
type lateReplies map[flowDirection]int

// conntrackSweep is one pass over the node's tracked connections.
type conntrackSweep struct {
	// stale holds the addresses whose connections belong to former pods.
	stale addrSet
	// expected comes from the previous sweep, and may be nil.
	expected lateReplies
	// next is filled by run, for the next sweep.
	next lateReplies
}

// run deletes the connections in the calling thread's namespace. If one IP family fails, it still tries the other.
func (s *conntrackSweep) run() (err error) {
	families := map[*family]bool{}
	for addr := range s.stale {
		families[familyOf(addr)] = true
	}
	s.next = lateReplies{}
	for reply, sweepsLeft := range s.expected {
		families[familyOf(reply.to.Addr())] = true
		if sweepsLeft > 1 {
			s.next[reply] = sweepsLeft - 1
		}
	}
	for f := range families {
		_, familyErr := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, netlink.InetFamily(f.number), s)
		err = errors.Join(err, familyErr)
	}
	return err
}

// MatchConntrackFlow implements netlink.CustomConntrackFilter. It also records the replies that the next sweeps look for.
func (s *conntrackSweep) MatchConntrackFlow(flow *netlink.ConntrackFlow) bool {
	request := directionOf(flow.Forward)
	reply := directionOf(flow.Reverse)
	clientIsGone := s.stale[request.from.Addr()]
	serverIsGone := s.stale[reply.from.Addr()]
	// A late TCP segment needs no second look, because the new pod's kernel answers it with a reset.
	if clientIsGone && request.protocol != unix.IPPROTO_TCP {
		s.next[reply] = lateReplySweeps
	}
	openedByLateReply := s.expected[request] > 0
	return clientIsGone || serverIsGone || openedByLateReply
}
