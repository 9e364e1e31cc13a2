package sctp

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/loadbalancer"
	"github.com/holt-project/holt/internal/servicefeed"
)

// service is one SCTP port of a Service, in one family.
type service struct {
	subnet    netip.Prefix // of this node's pods
	sticky    bool
	all, here []netip.AddrPort // the backends, and those on this node
	frontends []frontend
}

// frontend is a destination that clients dial.
type frontend struct {
	at       netip.AddrPort // the unspecified address stands for all addresses of the node
	sources  []string       // the permitted clients; empty for all
	external bool
	local    bool // the traffic policy is Local
	ifOwn    bool // the address is a node's, and only that node serves it
}

func (c Config) servicesOf(entry servicefeed.Entry) (services []service) {
	s := entry.Service
	if s == nil || s.Labels["service.kubernetes.io/service-proxy-name"] != "" {
		return nil
	}
	for _, port := range s.Spec.Ports {
		if port.Protocol != corev1.ProtocolSCTP {
			continue
		}
		for _, text := range s.Spec.ClusterIPs {
			if ip, err := netip.ParseAddr(text); err == nil && c.PodCIDRs.For(ip).IsValid() {
				services = append(services, service{subnet: c.PodCIDRs.For(ip), sticky: s.Spec.SessionAffinity == corev1.ServiceAffinityClientIP,
					all: backends(entry.Slices, port, ip, ""), here: backends(entry.Slices, port, ip, c.Node), frontends: frontends(s, port, ip)})
			}
		}
	}
	return services
}

func frontends(s *corev1.Service, port corev1.ServicePort, clusterIP netip.Addr) (list []frontend) {
	add := func(text string, number int32, f frontend) {
		if a, err := netip.ParseAddr(text); err == nil && a.Is4() == clusterIP.Is4() && number != 0 {
			f.at = netip.AddrPortFrom(a, uint16(number))
			list = append(list, f)
		}
	}
	add(clusterIP.String(), port.Port, frontend{local: ptr.Deref(s.Spec.InternalTrafficPolicy, "") == corev1.ServiceInternalTrafficPolicyLocal})
	f := frontend{external: true, local: s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal}
	add(dualstack.Unspecified(clusterIP).String(), port.NodePort, f)
	for _, ip := range s.Spec.ExternalIPs {
		add(ip, port.Port, f)
	}
	held := loadbalancer.HeldPorts(s)
	f.sources, f.ifOwn = loadbalancer.SourceRanges(s), len(held) > 0
	if f.ifOwn && !slices.Contains(held, loadbalancer.Port{Protocol: port.Protocol, Number: port.Port}) {
		return list
	}
	for _, in := range s.Status.LoadBalancer.Ingress {
		if ptr.Deref(in.IPMode, "") != corev1.LoadBalancerIPModeProxy {
			add(in.IP, port.Port, f)
		}
	}
	return list
}

// backends returns the ready endpoints of like's family, or else the terminating ones that still serve. An empty node
// stands for all nodes.
func backends(all []*discoveryv1.EndpointSlice, port corev1.ServicePort, like netip.Addr, node string) []netip.AddrPort {
	var ready, serving []netip.AddrPort
	for _, slice := range all {
		i := slices.IndexFunc(slice.Ports, func(p discoveryv1.EndpointPort) bool {
			return ptr.Deref(p.Name, "") == port.Name && ptr.Deref(p.Protocol, "") == port.Protocol && p.Port != nil
		})
		if i < 0 || string(slice.AddressType) != string(dualstack.Family(like)) {
			continue
		}
		for _, e := range slice.Endpoints {
			if len(e.Addresses) == 0 || node != "" && ptr.Deref(e.NodeName, "") != node {
				continue
			}
			a, _ := netip.ParseAddr(e.Addresses[0]) // the zero address is no unicast address
			switch backend := netip.AddrPortFrom(a, uint16(*slice.Ports[i].Port)); {
			case !a.IsGlobalUnicast():
			case ptr.Deref(e.Conditions.Ready, true):
				ready = append(ready, backend)
			case ptr.Deref(e.Conditions.Serving, true) && ptr.Deref(e.Conditions.Terminating, false):
				serving = append(serving, backend)
			}
		}
	}
	if len(ready) == 0 {
		ready = serving
	}
	slices.SortFunc(ready, netip.AddrPort.Compare)
	return slices.Compact(ready)
}
