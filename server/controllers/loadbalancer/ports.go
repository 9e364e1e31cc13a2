package loadbalancer

import (
	"iter"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	lb "github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/kinds"
)

// maxNodes bounds the addresses of one family in a status, which every agent receives at each change.
const maxNodes = 16

// portPool hands out the ports on the nodes' addresses during one plan.
type portPool struct {
	view     fsm.View
	reserved portclaim.Reserved
	sites    []portclaim.Sites
	given    map[lb.Port]portclaim.Claim
}

// assign gives a new Service all of its ports or none. A Service that already holds ports keeps them if another of its
// ports has a conflict.
func (p portPool) assign(svc *corev1.Service, since time.Time) decision {
	self := portclaim.Claim{Kind: "Service", Namespace: svc.Namespace, Name: svc.Name, Since: since}
	d := decision{status: metav1.ConditionTrue, reason: "NodeAddresses", text: "The Service's ports are served on the nodes' own addresses."}
	held := lb.HeldPorts(svc)
	var statuses []corev1.PortStatus
	var free []lb.Port
	for _, sp := range svc.Spec.Ports {
		port := lb.Port{Protocol: sp.Protocol, Number: sp.Port}
		status := corev1.PortStatus{Protocol: sp.Protocol, Port: sp.Port}
		if rival := p.rival(port, self); rival != "" {
			d = rejection(lb.PortInUse, "Port %s on the nodes belongs to %s. Choose another port, or add a range with --load-balancer-range.", port, rival)
			status.Error = new("holt.dev/PortInUse")
		} else {
			free = append(free, port)
		}
		statuses = append(statuses, status)
	}
	if d.status == metav1.ConditionFalse && (len(held) == 0 || len(free) == 0) {
		return d
	}
	addresses := p.addresses(svc, len(held) > 0)
	if len(addresses) == 0 {
		return rejection("NoNodes", "No node can serve this Service. A node must be ready, must not have the label %s, and must have an address in the IP families %v.",
			corev1.LabelNodeExcludeBalancers, svc.Spec.IPFamilies)
	}
	for _, port := range free {
		p.given[port] = self
	}
	d.ingress = ingressOf(addresses, statuses)
	return d
}

// rival describes who has a prior claim to the port, or returns "".
func (p portPool) rival(port lb.Port, self portclaim.Claim) string {
	holder, held := p.given[port]
	if !held {
		holder, held = portclaim.Holder(p.view, port)
	}
	switch {
	case p.reserved.Has(port.Number):
		return "Holt itself"
	case held && holder.String() != self.String():
		return holder.String()
	case held || port.Protocol != corev1.ProtocolTCP:
		return ""
	}
	for _, sites := range p.sites {
		if site, ok := sites.Oldest(p.view, port.Number); ok && !site.Since.After(self.Since) {
			return site.String()
		}
	}
	return ""
}

// addresses returns the addresses of the nodes that can serve the Service. While no node can, a Service that holds ports
// keeps its addresses, because they record its claim.
func (p portPool) addresses(svc *corev1.Service, holds bool) []netip.Addr {
	var addresses []netip.Addr
	if kinds.HealthChecked(&svc.Spec) {
		addresses = nodeAddresses(nodesWithBackends(p.view, svc), svc.Spec.IPFamilies, nodenet.PublishedAddrs)
	}
	if len(addresses) == 0 {
		addresses = nodeAddresses(p.view.List("nodes", ""), svc.Spec.IPFamilies, nodenet.PublishedAddrs)
	}
	if len(addresses) == 0 { // all nodes are behind NAT, so only their own networks can be served
		addresses = nodeAddresses(p.view.List("nodes", ""), svc.Spec.IPFamilies, dualstack.NodeAddrs)
	}
	if len(addresses) == 0 && holds {
		return statusAddresses(svc)
	}
	return addresses
}

func nodesWithBackends(v fsm.View, svc *corev1.Service) iter.Seq[*fsm.Object] {
	names := sets.New[string]()
	for o := range v.ByIndex(endpointSlices, kinds.ByService, svc.Namespace+"/"+svc.Name) {
		for _, e := range o.Value.(*discoveryv1.EndpointSlice).Endpoints {
			if ptr.Deref(e.Conditions.Ready, true) || ptr.Deref(e.Conditions.Serving, false) {
				names.Insert(ptr.Deref(e.NodeName, ""))
			}
		}
	}
	var nodes []*fsm.Object
	for _, name := range sets.List(names) {
		if o, ok := v.Get(fsm.Key{Resource: "nodes", Name: name}); ok {
			nodes = append(nodes, o)
		}
	}
	return slices.Values(nodes)
}

func nodeAddresses(nodes iter.Seq[*fsm.Object], families []corev1.IPFamily, addressesOf func(*corev1.Node) dualstack.Addrs) (addresses []netip.Addr) {
	for _, family := range families {
		limit := len(addresses) + maxNodes
		for o := range nodes {
			node := o.Value.(*corev1.Node)
			if a := ofFamily(addressesOf(node), family); a.IsValid() && lb.Usable(node) && !slices.Contains(addresses, a) {
				addresses = append(addresses, a)
			}
			if len(addresses) == limit {
				break
			}
		}
	}
	return addresses
}
