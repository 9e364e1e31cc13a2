package gateway

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/routing"
)

// listener is a listener of a Gateway during a translation.
type listener struct {
	v1.Listener
	gateway *gateway
	entry   routing.Listener // without address and hosts; without a protocol if that is unsupported
	kinds   []v1.Kind
	routes  map[*route]bool
	hosts   map[string][]*routing.Rule // in the order of the routes' ages

	rejected, conflict, noAuthority, unresolved *problem
	hasCertificate                              bool
}

func newListener(g *gateway, spec v1.Listener, refs *references) *listener {
	l := &listener{
		Listener: spec,
		gateway:  g,
		routes:   map[*route]bool{},
		hosts:    map[string][]*routing.Rule{},
		entry:    routing.Listener{Port: uint16(spec.Port), Hostname: text(spec.Hostname)},
	}
	tls := ptr.Deref(spec.TLS, v1.ListenerTLSConfig{})
	switch spec.Protocol {
	case v1.HTTPProtocolType:
		l.entry.Protocol = routing.HTTP
		l.allowKinds(httpKind, grpcKind)
	case v1.HTTPSProtocolType:
		l.entry.Protocol = routing.HTTPS
		l.allowKinds(httpKind, grpcKind)
		l.resolveClientAuth(refs)
	case v1.TLSProtocolType:
		l.entry.Protocol = routing.TLSTerminate
		if ptr.Deref(tls.Mode, v1.TLSModeTerminate) == v1.TLSModePassthrough {
			l.entry.Protocol = routing.TLSPassthrough
		}
		l.allowKinds(tlsKind)
	default:
		l.rejected = problemf(v1.ListenerReasonUnsupportedProtocol,
			"The protocol %s is not supported: use HTTP, HTTPS or TLS, or a Service of type LoadBalancer.", spec.Protocol)
	}
	if l.terminates() {
		l.resolveCertificates(tls.CertificateRefs, refs)
	}
	if why, ok := g.placement.Refused[spec.Port]; ok {
		l.rejected = cmp.Or(l.rejected, problemf(v1.ListenerReasonPortUnavailable, "%s", why))
	}
	wrongProtocolForPort := (spec.Port == ports.HTTP && !l.plain()) || (spec.Port == ports.HTTPS && l.plain())
	if g.placement.Shared && l.rejected == nil && wrongProtocolForPort {
		l.conflict = problemf(v1.ListenerReasonProtocolConflict, "The Gateway shares the nodes' addresses, where port 80 is reserved for HTTP and port 443 for TLS: use another port.")
	}
	return l
}

func (l *listener) plain() bool { return l.entry.Protocol == routing.HTTP }

func (l *listener) terminates() bool {
	return l.entry.Protocol == routing.HTTPS || l.entry.Protocol == routing.TLSTerminate
}

func (l *listener) acceptanceProblem() *problem { return cmp.Or(l.rejected, l.conflict, l.noAuthority) }

// holdsPort reports whether the listener owns its port and hostname. It keeps them even if its certificates are unusable.
func (l *listener) holdsPort() bool { return cmp.Or(l.gateway.rejected, l.rejected, l.conflict) == nil }

// served reports whether the listener is in the routing table. A listener whose Secret is missing is still served, so that
// it can answer ACME challenges.
func (l *listener) served() bool {
	return l.holdsPort() && l.noAuthority == nil && (!l.terminates() || len(l.entry.Certificates) > 0)
}

func (l *listener) allowKinds(supported ...v1.Kind) {
	if l.AllowedRoutes == nil || len(l.AllowedRoutes.Kinds) == 0 {
		l.kinds = supported
		return
	}
	for _, k := range l.AllowedRoutes.Kinds {
		if ptr.Deref(k.Group, v1.GroupName) != v1.GroupName || !slices.Contains(supported, k.Kind) {
			l.unresolved = problemf(v1.ListenerReasonInvalidRouteKinds, "The protocol %s accepts only the route kinds %v (API group %s): remove %s from allowedRoutes.",
				l.Protocol, supported, v1.GroupName, k.Kind)
		} else if !slices.Contains(l.kinds, k.Kind) {
			l.kinds = append(l.kinds, k.Kind)
		}
	}
}

func (l *listener) resolveCertificates(secrets []v1.SecretObjectReference, refs *references) {
	if len(secrets) == 0 {
		l.unresolved = problemf(v1.ListenerReasonInvalidCertificateRef, "The listener has no certificate: add a Secret to tls.certificateRefs.")
	}
	for _, ref := range secrets {
		key, p := refs.certificate(l.gateway.referrer(), ref, string(v1.ListenerReasonInvalidCertificateRef))
		if key != "" {
			l.entry.Certificates = append(l.entry.Certificates, key)
		}
		l.unresolved = cmp.Or(l.unresolved, p)
		l.hasCertificate = l.hasCertificate || p == nil
	}
}

func (l *listener) resolveClientAuth(refs *references) {
	tls := l.gateway.Spec.TLS
	if tls == nil || tls.Frontend == nil {
		return
	}
	validation := tls.Frontend.Default.Validation
	for _, port := range tls.Frontend.PerPort {
		if port.Port == l.Port {
			validation = port.TLS.Validation
		}
	}
	if validation == nil {
		return
	}
	cas, p := refs.authorities(l.gateway.referrer(), validation.CACertificateRefs, string(v1.ListenerReasonInvalidCACertificateKind))
	auth := &routing.ClientAuth{CAs: cas, Optional: validation.Mode == v1.AllowInsecureFallback}
	l.unresolved = cmp.Or(l.unresolved, p)
	l.entry.ClientAuth = auth
	if auth.CAs == "" {
		l.noAuthority = problemf(v1.ListenerReasonNoValidCACertificate, "There is no usable CA certificate for verifying clients: see the ResolvedRefs condition.")
	}
}

// conflictWith explains why the two listeners cannot share an address. It returns nil if they can.
func (l *listener) conflictWith(other *listener) *problem {
	switch {
	case l.Port != other.Port:
	case l.plain() != other.plain():
		return problemf(v1.ListenerReasonProtocolConflict, "The listener %s of the Gateway %s already uses port %d for %s: choose another port.",
			other.Name, nameOf(other.gateway), l.Port, other.Protocol)
	case l.entry.Hostname == other.entry.Hostname:
		return problemf(v1.ListenerReasonHostnameConflict, "The listener %s of the Gateway %s has the same port and hostname: change one of them.",
			other.Name, nameOf(other.gateway))
	}
	return nil
}

// allows reports whether the listener accepts routes of that kind and namespace.
func (l *listener) allows(r *route, lookup Lookup) bool {
	if !slices.Contains(l.kinds, r.kind) {
		return false
	}
	from := ptr.Deref(ptr.Deref(l.AllowedRoutes, v1.AllowedRoutes{}).Namespaces, v1.RouteNamespaces{})
	switch ptr.Deref(from.From, v1.NamespacesFromSame) {
	case v1.NamespacesFromAll:
		return true
	case v1.NamespacesFromSame:
		return r.Namespace == l.gateway.Namespace
	case v1.NamespacesFromSelector:
		// An invalid selector allows no routes.
		selector, err := metav1.LabelSelectorAsSelector(from.Selector)
		namespace := lookup.Namespace(r.Namespace)
		return err == nil && namespace != nil && selector.Matches(labels.Set(namespace.Labels))
	}
	return false
}

func (l *listener) overlap() *problem {
	for _, other := range l.gateway.listeners {
		a := l.entry.Hostname
		b := other.entry.Hostname
		sharesTLSPort := other != l && other.Port == l.Port && l.terminates() && other.terminates()
		if sharesTLSPort && (covers(a, b) || covers(b, a)) {
			return problemf(v1.ListenerReasonOverlappingHostnames,
				"The hostname overlaps with the listener %s. A client that uses one connection for both listeners gets HTTP 421 (Misdirected Request).", other.Name)
		}
	}
	return nil
}

func (l *listener) status() v1.ListenerStatus {
	c := conditions{generation: l.gateway.Generation}
	c.addUnless(accepted, l.acceptanceProblem())
	switch {
	case !l.served() || (l.terminates() && !l.hasCertificate):
		cause := cmp.Or(l.gateway.rejected, l.acceptanceProblem(), l.unresolved)
		c.addUnless(programmed, problemf(v1.ListenerReasonInvalid, "%s", cause.message))
	case l.gateway.addressProblem() != nil:
		c.addUnless(programmed, problemf(v1.ListenerReasonPending, "%s", l.gateway.placement.Pending))
	case l.gateway.placement.Closed[l.Port] != "":
		c.addUnless(programmed, problemf(v1.ListenerReasonPending, "%s", l.gateway.placement.Closed[l.Port]))
	default:
		c.addUnless(programmed, nil)
	}
	c.addUnless(resolvedRefs, l.unresolved)
	c.addIfProblem(string(v1.ListenerConditionConflicted), l.conflict)
	c.addIfProblem(string(v1.ListenerConditionOverlappingTLSConfig), l.overlap())
	s := v1.ListenerStatus{Name: l.Name, AttachedRoutes: int32(len(l.routes)), Conditions: c.list, SupportedKinds: []v1.RouteGroupKind{}}
	for _, kind := range l.kinds {
		s.SupportedKinds = append(s.SupportedKinds, v1.RouteGroupKind{Group: ptr.To[v1.Group](v1.GroupName), Kind: kind})
	}
	return s
}
