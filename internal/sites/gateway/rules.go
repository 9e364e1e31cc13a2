package gateway

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/routing"
)

// maxRetries bounds the load that one request puts on backends.
const maxRetries = 10

// ruleBuilder converts the rules of one route for one Gateway, and keeps the first problem of each kind.
type ruleBuilder struct {
	route    *route
	gateway  *gateway
	refs     *references
	policies *policies

	unresolved, dropped *problem
}

func (b *ruleBuilder) report(p *problem) { b.unresolved = cmp.Or(b.unresolved, p) }

// rules returns one rule of the table for each match. It drops a rule whose matches are invalid, and records the first such
// problem in b.dropped. If that rule may restrict access, its requests get 500, so that they cannot reach a broader rule.
func (b *ruleBuilder) rules() (out []*routing.Rule) {
	for i, spec := range b.route.rules {
		var action routing.Rule
		matches, err := matchesOf(spec.Matches)
		switch {
		case err == nil:
			action = b.action(i, spec)
		case slices.ContainsFunc(spec.Filters, mayRestrictAccess):
			b.dropped = cmp.Or(b.dropped, problemf(v1.RouteReasonUnsupportedValue,
				"Dropped Rule spec.rules[%d]: %v. Its filters may restrict access, so the requests that it might match return 500.", i, err))
			action = routing.Rule{Source: b.source(), Status: http.StatusInternalServerError}
		default:
			b.dropped = cmp.Or(b.dropped, problemf(v1.RouteReasonUnsupportedValue, "Dropped Rule spec.rules[%d]: %v.", i, err))
			continue
		}
		for _, m := range matches {
			rule := action
			rule.Match = m
			out = append(out, &rule)
		}
	}
	return out
}

func mayRestrictAccess(f v1.HTTPRouteFilter) bool {
	return f.Type == v1.HTTPRouteFilterExternalAuth || f.Type == v1.HTTPRouteFilterExtensionRef
}

func (b *ruleBuilder) source() routing.Source {
	return routing.Source{Kind: string(b.route.kind), Namespace: b.route.Namespace, Name: b.route.Name}
}

// action converts everything in a rule except its matches.
func (b *ruleBuilder) action(index int, spec v1.HTTPRouteRule) routing.Rule {
	rule := routing.Rule{Source: b.source()}
	for _, f := range spec.Filters {
		var ok bool
		if f.ExternalAuth != nil && rule.ExternalAuth == nil {
			rule.ExternalAuth, ok = b.externalAuth(f.ExternalAuth)
		} else {
			ok = b.filter(&rule.Filters, f)
		}
		if !ok { // fail closed, because the unsupported filter may restrict access
			rule.Status = http.StatusInternalServerError
		}
	}
	for _, ref := range spec.BackendRefs {
		backend := b.backend(ref.BackendObjectReference)
		backend.Weight = ptr.Deref(ref.Weight, 1)
		for _, f := range ref.Filters {
			if !b.filter(&backend.Filters, f) {
				backend.Invalid = true
			}
		}
		rule.Backends = append(rule.Backends, backend)
	}
	if t := spec.Timeouts; t != nil {
		rule.Timeouts = routing.Timeouts{Request: duration(t.Request), BackendRequest: duration(t.BackendRequest)}
	}
	if r := spec.Retry; r != nil {
		rule.Retry = &routing.Retry{Attempts: min(max(ptr.Deref(r.Attempts, 1), 0), maxRetries), Backoff: duration(r.Backoff)}
		for _, code := range r.Codes {
			rule.Retry.Codes = append(rule.Retry.Codes, int(code))
		}
	}
	if s := spec.SessionPersistence; s != nil {
		rule.Sticky = sticky(s, fmt.Sprintf("%s/%s/%d", b.route.kind, nameOf(b.route), index))
	}
	return rule
}

// sticky converts session persistence. Each rule has a default name of its own, because rules must not share sessions.
func sticky(s *v1.SessionPersistence, rule string) *routing.Sticky {
	out := &routing.Sticky{
		Name:     cmp.Or(text(s.SessionName), fmt.Sprintf("holt-session-%08x", crc32.ChecksumIEEE([]byte(rule)))),
		Header:   ptr.Deref(s.Type, "") == v1.HeaderBasedSessionPersistence,
		Lifetime: duration(s.AbsoluteTimeout),
	}
	if s.CookieConfig != nil && ptr.Deref(s.CookieConfig.LifetimeType, "") == v1.PermanentCookieLifetimeType {
		out.MaxAge = out.Lifetime
	}
	return out
}

func duration(d *v1.Duration) time.Duration {
	parsed, _ := time.ParseDuration(text(d)) // the schema admits only a subset of Go's durations
	return parsed
}

// backend resolves a reference. It reports the problem of an invalid one.
func (b *ruleBuilder) backend(ref v1.BackendObjectReference) routing.Backend {
	invalid := func(p *problem) routing.Backend {
		b.report(p)
		return routing.Backend{Invalid: true}
	}
	if text(ref.Group) != "" || ptr.Deref(ref.Kind, "Service") != "Service" {
		return invalid(problemf(v1.RouteReasonInvalidKind, "The backend %s must be a Service in the core API group.", ref.Name))
	}
	name, p := b.refs.target(referrer{string(b.route.kind), b.route.Namespace}, "Service", ref.Namespace, ref.Name)
	if p != nil {
		return invalid(p)
	}
	service := b.refs.lookup.Service(name)
	number := ptr.Deref(ref.Port, 0)
	b.policies.use(name, service, b.gateway)
	if service == nil {
		return invalid(problemf(v1.RouteReasonBackendNotFound, "The Service %s does not exist: create it.", name))
	}
	if service.Spec.Type == corev1.ServiceTypeExternalName { // it could point to a Service that no ReferenceGrant allows
		return invalid(problemf(v1.RouteReasonInvalidKind, "The Service %s has the type ExternalName: use a Service with an EndpointSlice.", name))
	}
	i := slices.IndexFunc(service.Spec.Ports, func(p corev1.ServicePort) bool {
		return p.Port == number && cmp.Or(p.Protocol, corev1.ProtocolTCP) == corev1.ProtocolTCP
	})
	if i < 0 {
		return invalid(problemf(v1.RouteReasonBackendNotFound, "The Service %s has no TCP port %d: use the Service's port, not its targetPort.", name, number))
	}
	port := service.Spec.Ports[i]
	isGRPC := b.route.kind == grpcKind || text(port.AppProtocol) == "grpc"
	out := routing.Backend{
		Endpoints: routing.EndpointsKey{Namespace: name.Namespace, Service: name.Name, Port: strconv.Itoa(int(number))},
		HTTP2:     isGRPC || text(port.AppProtocol) == "kubernetes.io/h2c",
		GRPC:      isGRPC,
	}
	if policy := b.policies.of(name, port.Name); policy != nil {
		tls := policy.tls
		tls.ClientCertificate = b.gateway.clientCertificate
		out.TLS = &tls
		out.Invalid = policy.rejected != nil || policy.unresolved != nil
	} else if text(port.AppProtocol) == "kubernetes.io/wss" && b.route.kind != tlsKind {
		return invalid(problemf(v1.RouteReasonUnsupportedProtocol, "Port %d of the Service %s speaks TLS: create a BackendTLSPolicy.", number, name))
	}
	return out
}
