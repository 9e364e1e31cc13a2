package network

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/linux/firewall"
	"github.com/holt-project/holt/internal/linux/netdump"
)

// VXLAN has no authentication, and its socket listens on all addresses. So the table drops the overlay's packets unless they come
// from a node in nodesSet, and by the link that leads to that node.

// addOverlayGuard adds these rules to a prerouting chain. fromPod matches the packets from the node's pods.
func (l *layout) addOverlayGuard(guard, prerouting *chain, fromPod []expr.Any) {
	primary := l.stacks[0].nodeIP
	family := firewall.MatchFamily(primary)
	drop := verdict(expr.VerdictDrop, "")
	isNode := &expr.Lookup{SourceRegister: 1, SetName: nameFor(nodesSet, primary)}
	// The other node would take a pod's packet for this node's own, because it is masqueraded.
	guard.add("a pod is no node", family, fromPod, []expr.Any{firewall.LoadDestination(primary, 1), isNode}, drop)
	guard.add("forwarded", matchNotLocal(), verdict(expr.VerdictReturn, ""))
	guard.add("the wrong link", dropWithoutReversePath())
	guard.add("from a node", family, []expr.Any{firewall.LoadSource(primary, 1), isNode}, verdict(expr.VerdictReturn, ""))
	guard.add("from anywhere else", drop)
	prerouting.add("the overlay", matchOverlay(), guard.jump())
}

// matchOverlay matches VXLAN packets with Holt's ID.
func matchOverlay() []expr.Any {
	const offsetID = 12 // behind the UDP header, and the flags of VXLAN
	return append(matchProtocol(is, unix.IPPROTO_UDP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offsetPort, Len: 2},
		compare(is, binaryutil.BigEndian.PutUint16(ports.VXLAN)...),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offsetID, Len: 3},
		compare(is, 0, 0, overlayID))
}

// admitNodes replaces the addresses in nodesSet.
func (f *filter) admitNodes(addrs []netip.Addr) error {
	return f.update(false, func() { f.replaceNodes(addrs) })
}

func (f *filter) replaceNodes(addrs []netip.Addr) {
	for _, s := range f.layout.stacks {
		f.sets.replaceNodes(s.nodeIP, addrs)
	}
}

func (all sets) replaceNodes(like netip.Addr, addrs []netip.Addr) {
	nodes := all[slices.IndexFunc(all, func(s *set) bool { return s.name == nodesSet && s.family == familyOf(like) })]
	wanted := make(map[element]bool, len(addrs))
	for _, a := range addrs {
		if a.Is4() == like.Is4() {
			wanted[element{key: string(a.AsSlice())}] = true
		}
	}
	for e := range nodes.elements {
		nodes.put(e, wanted[e])
	}
	for e := range wanted {
		nodes.put(e, true)
	}
}

// previousPeers returns the addresses to which the previous agent's overlay sends. They must stay admitted until the peers are known,
// which takes a server.
func (o *overlay) previousPeers() (addrs []netip.Addr, err error) {
	link, err := o.node.nl.LinkByName(overlayLink)
	if err != nil {
		return nil, ignore(err)
	}
	entries, err := netdump.Complete(func() ([]netlink.Neigh, error) { return o.node.nl.NeighList(link.Attrs().Index, unix.AF_BRIDGE) })
	if err != nil {
		return nil, fmt.Errorf("list the overlay's peers: %w", err)
	}
	for _, entry := range entries {
		if a, ok := netip.AddrFromSlice(entry.IP); ok {
			addrs = append(addrs, a.Unmap())
		}
	}
	return addrs, nil
}
