package gateway

import (
	"cmp"
	"regexp"
	"strings"

	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

// anyService begins the pattern of a match that names only a method.
const anyService = "/(?:[^/]+)/"

// grpcRules converts gRPC rules to HTTP rules. A gRPC call is an HTTP request for the path /SERVICE/METHOD.
func grpcRules(rules []v1.GRPCRouteRule) (out []v1.HTTPRouteRule) {
	for _, in := range rules {
		rule := v1.HTTPRouteRule{Filters: grpcFilters(in.Filters), SessionPersistence: in.SessionPersistence}
		for _, m := range in.Matches {
			match := v1.HTTPRouteMatch{Path: grpcPath(ptr.Deref(m.Method, v1.GRPCMethodMatch{}))}
			for _, h := range m.Headers {
				match.Headers = append(match.Headers, v1.HTTPHeaderMatch{Type: (*v1.HeaderMatchType)(h.Type), Name: v1.HTTPHeaderName(h.Name), Value: h.Value})
			}
			rule.Matches = append(rule.Matches, match)
		}
		for _, ref := range in.BackendRefs {
			rule.BackendRefs = append(rule.BackendRefs, v1.HTTPBackendRef{BackendRef: ref.BackendRef, Filters: grpcFilters(ref.Filters)})
		}
		out = append(out, rule)
	}
	return out
}

func grpcPath(m v1.GRPCMethodMatch) *v1.HTTPPathMatch {
	path := func(kind v1.PathMatchType, value string) *v1.HTTPPathMatch {
		return &v1.HTTPPathMatch{Type: &kind, Value: &value}
	}
	service := text(m.Service)
	method := text(m.Method)
	switch {
	case ptr.Deref(m.Type, v1.GRPCMethodMatchExact) == v1.GRPCMethodMatchRegularExpression:
		return path(v1.PathMatchRegularExpression, "/"+segment(service)+"/"+segment(method))
	case method == "":
		return path(v1.PathMatchPathPrefix, "/"+service)
	case service == "":
		return path(v1.PathMatchRegularExpression, anyService+regexp.QuoteMeta(method))
	}
	return path(v1.PathMatchExact, "/"+service+"/"+method)
}

// segment turns a regular expression into one segment of a path's regular expression. It strips the anchors, which could
// never match in the middle of a path.
func segment(pattern string) string {
	unanchored := strings.TrimSuffix(strings.TrimPrefix(pattern, "^"), "$")
	return "(?:" + cmp.Or(unanchored, "[^/]+") + ")"
}

func grpcFilters(filters []v1.GRPCRouteFilter) (out []v1.HTTPRouteFilter) {
	for _, f := range filters {
		out = append(out, v1.HTTPRouteFilter{Type: v1.HTTPRouteFilterType(f.Type), RequestHeaderModifier: f.RequestHeaderModifier,
			ResponseHeaderModifier: f.ResponseHeaderModifier, RequestMirror: f.RequestMirror})
	}
	return out
}
