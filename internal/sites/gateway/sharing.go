package gateway

import (
	"cmp"
	"time"

	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/ingress"
)

// sharePorts rejects each listener on the nodes' addresses that conflicts with a listener of an older Gateway.
func sharePorts(gateways []*gateway) {
	first := map[int32]*listener{}
	holders := map[portAndName]*listener{}
	for _, g := range gateways {
		for _, l := range g.listeners {
			if !g.placement.Shared || !l.holdsPort() {
				continue
			}
			key := portAndName{l.entry.Port, l.entry.Hostname}
			if older := cmp.Or(holders[key], first[l.Port]); older != nil {
				l.conflict = l.conflictWith(older)
			}
			if l.conflict == nil {
				holders[key] = l
				first[l.Port] = cmp.Or(first[l.Port], l)
			}
		}
	}
}

// claimsOf returns the hostnames that listeners and routes claim, either on the nodes' addresses (shared) or on the
// Gateways' own addresses. A route's hostname is claimed for the Gateway's namespace, because the Gateway's listeners
// decide which routes may attach.
func claimsOf(gateways []*gateway, parents []*parent, shared bool) (claims []ingress.Claim) {
	add := func(l *listener, host string, since time.Time) {
		g := l.gateway
		if since.Before(g.CreationTimestamp.Time) {
			since = g.CreationTimestamp.Time
		}
		if host != "" && g.placement.Shared == shared && l.holdsPort() {
			claims = append(claims, ingress.Claim{Host: host, Kind: "Gateway", Namespace: g.Namespace, Name: g.Name, Since: since,
				Shared: g.Annotations[ingress.ShareAnnotation], AnyDepth: true})
		}
	}
	for _, g := range gateways {
		for _, l := range g.listeners {
			add(l, l.entry.Hostname, time.Time{})
		}
	}
	for _, p := range parents {
		for _, b := range p.bindings {
			add(b.listener, b.host, p.route.CreationTimestamp.Time)
		}
	}
	return claims
}

// shareHosts rejects the listeners and the routes' hostnames on the nodes' addresses that another namespace holds.
func shareHosts(gateways []*gateway, parents []*parent, claims ingress.Claims) {
	taken := func(g *gateway, namespace, host string) *problem {
		if first := claims.Conflict(namespace, host); g.placement.Shared && first != nil {
			return problemf(v1.ListenerReasonHostnameConflict, "The host %s belongs to the older %s: choose another host, or share it by annotating the older object with %s=%s.",
				host, first, ingress.ShareAnnotation, namespace)
		}
		return nil
	}
	for _, g := range gateways {
		for _, l := range g.listeners {
			l.conflict = cmp.Or(l.conflict, taken(g, g.Namespace, l.entry.Hostname))
		}
	}
	for _, p := range parents {
		for _, b := range p.bindings {
			if g := b.listener.gateway; taken(g, g.Namespace, b.host) != nil {
				b.lost = taken(g, p.route.Namespace, b.host)
			}
		}
	}
}
