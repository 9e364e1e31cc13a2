package network

import (
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/cloudmetadata"
	"github.com/holt-project/holt/internal/linux/firewall"
)

// metadataGroup is the link group of the pods that may reach a cloud's metadata service. The kernel keeps a link's group
// while no agent runs, and a new link is in group 0, so a pod has no access until it is given some.
const metadataGroup = 7200

// addMetadataGuard adds the rules that refuse a pod's TCP connections to a metadata service. They are in the forward hook,
// so they leave alone the connections that NAT gives to a credentials proxy on the node.
func (l *layout) addMetadataGuard(rs *ruleset) {
	const dnsPort = 53
	guard := rs.chain("to_metadata")
	matchDNS := []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offsetPort, Len: 2},
		compare(is, binaryutil.BigEndian.PutUint16(dnsPort)...),
	}
	guard.add("the clouds' resolvers share these addresses", matchDNS, verdict(expr.VerdictReturn, ""))
	for _, r := range l.podRanges { // a pod may have one of these addresses
		guard.add("pods in "+r.String(), matchTo(r), verdict(expr.VerdictReturn, ""))
	}
	for _, r := range cloudmetadata.Ranges {
		guard.add("metadata service in "+r.String(), matchTo(r), []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}})
	}
	fromPod := firewall.MatchInterface(expr.MetaKeyIIFNAME, linkPrefix+"*")
	lacksAccess := []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFGROUP, Register: 1}, compare(isNot, word(metadataGroup)...)}
	forward := rs.base("forward_from_pod", nftables.ChainTypeFilter, nftables.ChainHookForward, *nftables.ChainPriorityFilter-10)
	forward.add("new connections", matchProtocol(is, unix.IPPROTO_TCP), matchFlags(is, syn), fromPod, lacksAccess, guard.jump())
}

// SetMetadataAccess decides whether a pod may open connections to a cloud's metadata service. The decision lasts as long
// as the pod's link. A pod without a link is not an error.
func (n *Network) SetMetadataAccess(uid string, allowed bool) error {
	group := 0
	if allowed {
		group = metadataGroup
	}
	link, err := n.node.nl.LinkByName(LinkName(uid))
	if err == nil && int(link.Attrs().Group) != group {
		err = n.node.nl.LinkSetGroup(link, group)
	}
	if err := ignore(err, unix.ENODEV); err != nil {
		return fmt.Errorf("network: set the access of pod %s to the metadata service: %w", uid, err)
	}
	return nil
}
