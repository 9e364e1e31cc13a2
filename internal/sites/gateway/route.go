package gateway

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/routing"
)

const (
	httpKind v1.Kind = "HTTPRoute"
	grpcKind v1.Kind = "GRPCRoute"
	tlsKind  v1.Kind = "TLSRoute"
)

// route is a route of any kind, with its rules in the form of an HTTPRoute's.
type route struct {
	*metav1.ObjectMeta
	kind      v1.Kind
	resource  string
	parents   []v1.ParentReference
	hostnames []v1.Hostname
	rules     []v1.HTTPRouteRule
}

// routesOf returns all routes, the oldest first.
func routesOf(o Objects) (all []*route) {
	for _, r := range o.HTTPRoutes {
		all = append(all, &route{&r.ObjectMeta, httpKind, HTTPRoutes, r.Spec.ParentRefs, r.Spec.Hostnames, r.Spec.Rules})
	}
	for _, r := range o.GRPCRoutes {
		all = append(all, &route{&r.ObjectMeta, grpcKind, GRPCRoutes, r.Spec.ParentRefs, r.Spec.Hostnames, grpcRules(r.Spec.Rules)})
	}
	for _, r := range o.TLSRoutes {
		var only v1.HTTPRouteRule
		for _, rule := range r.Spec.Rules {
			for _, ref := range rule.BackendRefs {
				only.BackendRefs = append(only.BackendRefs, v1.HTTPBackendRef{BackendRef: ref})
			}
		}
		all = append(all, &route{&r.ObjectMeta, tlsKind, TLSRoutes, r.Spec.ParentRefs, r.Spec.Hostnames, []v1.HTTPRouteRule{only}})
	}
	return oldestFirst(all)
}

// gatewayOf returns the name of a parent, or the zero value if the parent is of another kind.
func gatewayOf(r *route, ref v1.ParentReference) types.NamespacedName {
	if ptr.Deref(ref.Group, v1.GroupName) != v1.GroupName || ptr.Deref(ref.Kind, "Gateway") != "Gateway" {
		return types.NamespacedName{}
	}
	return types.NamespacedName{Namespace: cmp.Or(text(ref.Namespace), r.Namespace), Name: string(ref.Name)}
}

// parent is one reference of a route to one of Holt's Gateways.
type parent struct {
	route    *route
	ref      v1.ParentReference
	rules    []*routing.Rule
	bindings []*binding

	rejected, unresolved, dropped *problem
}

// binding is one hostname of a route at one listener.
type binding struct {
	listener *listener
	host     string
	lost     *problem // another namespace holds the host
}

func newParent(r *route, ref v1.ParentReference, g *gateway, refs *references, policies *policies) *parent {
	b := &ruleBuilder{route: r, gateway: g, refs: refs, policies: policies}
	p := &parent{route: r, ref: ref, rules: b.rules()}
	p.unresolved = b.unresolved
	p.dropped = b.dropped
	if len(p.rules) == 0 && p.dropped != nil {
		p.rejected = p.dropped
	} else {
		p.rejected = p.bind(g, refs.lookup)
	}
	return p
}

// bind finds the listeners that accept the route, or explains why there are none.
func (p *parent) bind(g *gateway, lookup Lookup) *problem {
	var selected, allowed bool
	for _, l := range g.listeners {
		if ptr.Deref(p.ref.SectionName, l.Name) != l.Name || ptr.Deref(p.ref.Port, l.Port) != l.Port {
			continue
		}
		selected = true
		if !l.allows(p.route, lookup) {
			continue
		}
		allowed = true
		for _, host := range intersect(l.entry.Hostname, p.route.hostnames) {
			p.bindings = append(p.bindings, &binding{listener: l, host: host})
		}
	}
	switch {
	case !selected:
		return problemf(v1.RouteReasonNoMatchingParent, "No listener has this sectionName and port: compare the route's parentRefs with the Gateway's listeners.")
	case !allowed:
		return problemf(v1.RouteReasonNotAllowedByListeners, "No listener accepts the kind %s from the namespace %s: check the listener's protocol and allowedRoutes.",
			p.route.kind, p.route.Namespace)
	case len(p.bindings) == 0:
		return problemf(v1.RouteReasonNoMatchingListenerHostname, "None of the route's hostnames matches a listener: compare the route's hostnames with those of the Gateway's listeners.")
	}
	return nil
}

// attach adds the rules to the listeners. The route is rejected if all its hosts belong to other namespaces.
func (p *parent) attach() {
	var lost *problem
	attached := false
	for _, b := range p.bindings {
		if b.lost != nil {
			lost = b.lost
			continue
		}
		attached = true
		b.listener.routes[p.route] = true
		b.listener.hosts[b.host] = append(b.listener.hosts[b.host], p.rules...)
	}
	if attached {
		p.dropped = cmp.Or(p.dropped, lost)
	} else {
		p.rejected = cmp.Or(p.rejected, lost)
	}
}

func (p *parent) status() v1.RouteParentStatus {
	c := conditions{generation: p.route.Generation}
	c.addUnless(accepted, p.rejected)
	c.addUnless(resolvedRefs, p.unresolved)
	if p.rejected == nil {
		c.addIfProblem(string(v1.RouteConditionPartiallyInvalid), p.dropped)
	}
	return v1.RouteParentStatus{ParentRef: p.ref, ControllerName: ControllerName, Conditions: c.list}
}
