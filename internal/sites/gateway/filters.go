package gateway

import (
	"slices"
	"strings"
	"time"

	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/routing"
)

// filter adds a filter, and reports whether it is supported.
func (b *ruleBuilder) filter(to *routing.Filters, f v1.HTTPRouteFilter) bool {
	switch {
	case f.RequestHeaderModifier != nil:
		to.RequestHeaders = headerChanges(f.RequestHeaderModifier)
	case f.ResponseHeaderModifier != nil:
		to.ResponseHeaders = headerChanges(f.ResponseHeaderModifier)
	case f.RequestRedirect != nil:
		r := f.RequestRedirect
		to.Redirect = &routing.Redirect{
			Status:   ptr.Deref(r.StatusCode, 0),
			Scheme:   text(r.Scheme),
			Hostname: text(r.Hostname),
			Port:     uint16(ptr.Deref(r.Port, 0)),
			Path:     pathRewrite(r.Path),
		}
	case f.URLRewrite != nil:
		to.RewriteHost = text(f.URLRewrite.Hostname)
		to.RewritePath = pathRewrite(f.URLRewrite.Path)
	case f.RequestMirror != nil:
		if backend := b.backend(f.RequestMirror.BackendRef); !backend.Invalid {
			to.Mirrors = append(to.Mirrors, routing.Mirror{Backend: backend, Fraction: mirrorFraction(f.RequestMirror)})
		}
	case f.CORS != nil:
		c := f.CORS
		to.CORS = &routing.CORS{
			AllowOrigins:     texts(c.AllowOrigins),
			AllowMethods:     texts(c.AllowMethods),
			AllowHeaders:     texts(c.AllowHeaders),
			ExposeHeaders:    texts(c.ExposeHeaders),
			AllowCredentials: ptr.Deref(c.AllowCredentials, false),
			MaxAge:           time.Duration(c.MaxAge) * time.Second,
		}
	default:
		b.report(problemf(v1.RouteReasonInvalidKind, "The filter %s is not supported here, so matching requests return 500: remove the filter.", f.Type))
		return false
	}
	return true
}

func (b *ruleBuilder) externalAuth(f *v1.HTTPExternalAuthFilter) (*routing.ExternalAuth, bool) {
	if f.ExternalAuthProtocol != v1.HTTPRouteExternalAuthHTTPProtocol {
		b.report(problemf(v1.RouteReasonUnsupportedProtocol, "ExternalAuth over %s is not supported, so matching requests return 500: use HTTP.", f.ExternalAuthProtocol))
		return nil, false
	}
	backend := b.backend(f.BackendRef)
	c := ptr.Deref(f.HTTPAuthConfig, v1.HTTPAuthConfig{})
	auth := &routing.ExternalAuth{
		Backend:         &backend,
		PathPrefix:      c.Path,
		RequestHeaders:  c.AllowedRequestHeaders,
		ResponseHeaders: c.AllowedResponseHeaders,
		MaxBodyBytes:    int(ptr.Deref(f.ForwardBody, v1.ForwardBodyConfig{}).MaxSize),
	}
	return auth, !backend.Invalid
}

func headerChanges(f *v1.HTTPHeaderFilter) routing.HeaderChanges {
	return routing.HeaderChanges{Remove: f.Remove, Set: headers(f.Set), Add: headers(f.Add)}
}

// headers keeps the first header of each name.
func headers(in []v1.HTTPHeader) (out []routing.Header) {
	for _, h := range in {
		if !slices.ContainsFunc(out, func(seen routing.Header) bool { return strings.EqualFold(seen.Name, string(h.Name)) }) {
			out = append(out, routing.Header{Name: string(h.Name), Value: h.Value})
		}
	}
	return out
}

func pathRewrite(m *v1.HTTPPathModifier) *routing.PathRewrite {
	switch {
	case m == nil:
		return nil
	case m.Type == v1.PrefixMatchHTTPPathModifier:
		return &routing.PathRewrite{Type: routing.ReplacePrefix, Value: text(m.ReplacePrefixMatch)}
	}
	return &routing.PathRewrite{Type: routing.ReplaceFullPath, Value: text(m.ReplaceFullPath)}
}

func mirrorFraction(m *v1.HTTPRequestMirrorFilter) float64 {
	if f := m.Fraction; f != nil {
		return float64(f.Numerator) / float64(max(ptr.Deref(f.Denominator, 100), 1))
	}
	return float64(ptr.Deref(m.Percent, 100)) / 100
}
