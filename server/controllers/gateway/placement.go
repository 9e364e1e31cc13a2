package gateway

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// placer decides during one plan where the Gateways listen.
type placer struct {
	lookup    *lookup
	hasRanges bool
	reserved  portclaim.Reserved
	addresses map[string][]netip.Addr // caches the result of listening for each list of ports
}

func newPlacer(c Config, look *lookup) *placer {
	return &placer{
		lookup:    look,
		hasRanges: !c.NoLoadBalancers && portclaim.HasRanges(look.view, c.Ranges),
		reserved:  c.Reserved.WithConsole(look.view, c.ConsolePort),
		addresses: map[string][]netip.Addr{},
	}
}

// rangeOf returns the name of the range that the Gateway asks for, or "".
func rangeOf(g *v1.Gateway) string {
	if g.Spec.Infrastructure == nil {
		return ""
	}
	return string(g.Spec.Infrastructure.Annotations[loadbalancer.RangeAnnotation])
}

// shares reports whether the Gateway listens on the nodes' addresses rather than on its own. Adding or removing a range
// never moves an existing Gateway, because DNS points to its current address.
func (p *placer) shares(g *v1.Gateway) bool {
	if len(gateway.StaticAddresses(g)) > 0 {
		return false
	}
	if name := rangeOf(g); name != "" {
		return name == loadbalancer.NodesRange
	}
	s := ownService(p.lookup, g)
	hasOwnAddress := s != nil && len(loadbalancer.Announced(s)) > 0
	return gateway.Shared(g) || (!p.hasRanges && !hasOwnAddress)
}

func (p *placer) place(g *v1.Gateway) gateway.Placement {
	if p.shares(g) {
		return p.onNodes(g)
	}
	name := gateway.ServiceName(g).Name
	s := ownService(p.lookup, g)
	if s == nil {
		return gateway.Placement{Pending: "The Gateway's Service " + name + " has not been created yet. " +
			"Check the Gateway's Events, and delete any other Service with that name."}
	}
	out := gateway.Placement{Addresses: loadbalancer.Announced(s), Pending: "The Service " + name + " is waiting for an address."}
	if c := meta.FindStatusCondition(s.Status.Conditions, loadbalancer.Condition); c != nil && c.Status != metav1.ConditionTrue {
		out.Pending += " " + c.Message
	}
	// The Gateway gets no addresses while one that it requests is invalid or is not announced.
	for _, value := range gateway.StaticAddresses(g) {
		if a, err := netip.ParseAddr(value); err != nil || !slices.Contains(out.Addresses, a) {
			out.Addresses = nil
		}
	}
	return out
}

func (p *placer) onNodes(g *v1.Gateway) gateway.Placement {
	const advice = "Use another port, or give the Gateway an address from a load balancer range."
	out := gateway.Placement{Shared: true, Refused: map[int32]string{}, Closed: map[int32]string{}}
	var open []uint16
	for _, l := range g.Spec.Listeners {
		switch holder, held := portclaim.Holder(p.lookup.view, loadbalancer.Port{Protocol: corev1.ProtocolTCP, Number: l.Port}); {
		case p.reserved.Has(l.Port):
			out.Refused[l.Port] = fmt.Sprintf("Port %d on the nodes belongs to Holt itself. %s", l.Port, advice)
		case gateway.SystemPort(l.Port):
			out.Refused[l.Port] = "On the nodes, Gateways cannot use ports below 1024 other than 80 and 443. " + advice
		case held:
			out.Refused[l.Port] = fmt.Sprintf("Port %d on the nodes belongs to %s. %s", l.Port, holder, advice)
		case len(p.listening(uint16(l.Port))) == 0:
			out.Closed[l.Port] = p.whyClosed(uint16(l.Port))
			out.Pending = cmp.Or(out.Pending, out.Closed[l.Port])
		default:
			open = append(open, uint16(l.Port))
		}
	}
	if len(open) > 0 {
		out.Addresses = p.listening(open...)
		out.Pending = "No node is listening on all of the Gateway's ports. See the annotation " + feed.ReportAnnotation + " on the nodes."
	}
	return out
}

// listening returns the addresses of nodes that listen on all the ports. It skips malformed addresses.
func (p *placer) listening(ports ...uint16) []netip.Addr {
	key := fmt.Sprint(ports)
	addresses, known := p.addresses[key]
	if !known {
		for _, text := range sitefeed.Addresses(p.lookup.view, ports...) {
			if a, err := netip.ParseAddr(text); err == nil {
				addresses = append(addresses, a)
			}
		}
		p.addresses[key] = addresses
	}
	return addresses
}

func (p *placer) whyClosed(port uint16) string {
	for _, n := range sitefeed.Selected(p.lookup.view) {
		if why := feed.ReportOf(n).Blocked[port]; why != "" {
			return fmt.Sprintf("Node %s cannot open port %d: %.300s", n.Name, port, why)
		}
	}
	return fmt.Sprintf("No ready node is listening on port %d yet.", port)
}
