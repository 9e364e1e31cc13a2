package loadbalancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	lb "github.com/holt-project/holt/internal/contract/network/loadbalancer"
)

// holders are the Services that use one address. Services can share an address only if they have the same sharing key and
// no port in common.
type holders struct {
	first    *corev1.Service
	key      string
	services map[*corev1.Service]bool
	ports    map[lb.Port]*corev1.Service
}

func portOf(p corev1.ServicePort) lb.Port {
	return lb.Port{Protocol: cmp.Or(p.Protocol, corev1.ProtocolTCP), Number: p.Port}
}

// obstacle says why the Service cannot have the address, or returns "". h may be nil.
func (h *holders) obstacle(svc *corev1.Service) string {
	switch {
	case h == nil || h.services[svc]:
		return ""
	case h.key == "" || h.key != lb.SharingKey(svc):
		return fmt.Sprintf("belongs to %s. Ask for another address, or give both Services the same metallb.io/allow-shared-ip annotation.",
			asRival(h.first))
	}
	for _, p := range svc.Spec.Ports {
		if other := h.ports[portOf(p)]; other != nil {
			return fmt.Sprintf("is shared with %s, which already uses the port %s. Ask for another address or port.", asRival(other), portOf(p))
		}
	}
	return ""
}

func asRival(svc *corev1.Service) problem.Rival {
	return problem.Rival{Kind: "Service", Namespace: svc.Namespace, Name: svc.Name}
}

// hold gives the address to the Service, unless there is an obstacle.
func (p *addressPool) hold(a netip.Addr, svc *corev1.Service, key string) {
	h := p.holders[a]
	if h == nil {
		h = &holders{first: svc, key: key, services: map[*corev1.Service]bool{}, ports: map[lb.Port]*corev1.Service{}}
		p.holders[a] = h
		if key != "" {
			p.shared[key] = append(p.shared[key], a)
		}
	} else if h.obstacle(svc) != "" {
		return
	}
	h.services[svc] = true
	for _, port := range svc.Spec.Ports {
		h.ports[portOf(port)] = svc
	}
}

// shareable returns an address of the ranges that the Service can share, or the zero address.
func (p *addressPool) shareable(svc *corev1.Service, ranges []lb.Range) netip.Addr {
	for _, a := range p.shared[lb.SharingKey(svc)] {
		if p.holders[a].obstacle(svc) == "" && slices.ContainsFunc(ranges, func(r lb.Range) bool { return r.Contains(a) }) {
			return a
		}
	}
	return netip.Addr{}
}
