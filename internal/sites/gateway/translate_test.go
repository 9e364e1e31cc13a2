package gateway

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/internal/sites/routing"
)

type list = []string

const (
	web      = "Gateway a/g listeners: [{name: l, port: 80, protocol: HTTP}]"
	toApp    = "rules: [{backendRefs: [{name: app, port: 80}]}]"
	internal = ", infrastructure: {annotations: {networking.gke.io/load-balancer-type: Internal}}"
	appRoute = "HTTP a/r parentRefs: [{name: g}], " + toApp
)

func plainGateway(name, more string) string {
	return "Gateway " + name + " listeners: [{name: l, port: 80, protocol: HTTP, " + more + "}]"
}

func tlsGateway(secret string) string {
	return "Gateway a/g listeners: [{name: l, port: 443, protocol: HTTPS, tls: {certificateRefs: [{" + secret + "}]}}]"
}

func hostRoute(name, hosts string) string {
	return "HTTP " + name + " parentRefs: [{name: g}], hostnames: [" + hosts + "], " + toApp
}

func hostIngress(name, host string) string {
	return "Ingress " + name + " rules: [{host: '" + host + "', http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}]}}]"
}

func withRules(rules string) string {
	return "HTTP a/r parentRefs: [{name: g}], rules: [" + rules + "]"
}

func grant(from, to string) string {
	return "Grant b/grant from: [{group: gateway.networking.k8s.io, namespace: a, kind: " + from + "}], to: [{group: '', " + to + "}]"
}

func backendPolicy(name, target, ca string) string {
	return "Policy a/" + name + " targetRefs: [{group: '', kind: Service, name: app, " + target + "}], validation: {hostname: " + name +
		".test, caCertificateRefs: [{group: '', kind: ConfigMap, name: " + ca + "}]}"
}

func TestConditionsAndHosts(t *testing.T) {
	foreign := withRules("{backendRefs: [{name: app, namespace: b, port: 80}]}")
	for name, c := range map[string]struct {
		objects, faults list
		answers         list // "port host object"
	}{
		"a plain route":      {list{web, appRoute}, nil, list{"80 x.test a/r"}},
		"another controller": {list{"Class /other controllerName: x.test/y", web + ", gatewayClassName: other", appRoute}, nil, list{"80 x.test nothing"}},
		"parameters": {list{web + ", infrastructure: {parametersRef: {group: x, kind: X, name: x}}", appRoute},
			list{"a/g Accepted InvalidParameters"}, list{"80 x.test nothing"}},
		"a named address": {list{web + ", addresses: [{type: Hostname, value: x.test}]"}, list{"a/g Accepted UnsupportedAddress"}, nil},
		"bad listeners leave the good listener alone": {
			list{"Gateway a/g listeners: [{name: udp, port: 80, protocol: UDP}, {name: api, port: 6443, protocol: HTTP}, {name: l, port: 80, protocol: HTTP}]", appRoute},
			list{"a/g/api Accepted PortUnavailable", "a/g/udp Accepted UnsupportedProtocol"}, list{"80 x.test a/r", "6443 x.test nothing"}},
		"no listener of a Gateway wins a conflict": {
			list{"Gateway a/g listeners: [{name: l, port: 8, protocol: HTTP}, {name: m, port: 8, protocol: TLS, tls: {mode: Passthrough}}]"},
			list{"a/g/l Accepted ProtocolConflict", "a/g/m Accepted ProtocolConflict"}, nil},
		"a kind that does not fit": {list{plainGateway("a/g", "allowedRoutes: {kinds: [{kind: TLSRoute}]}"), appRoute},
			list{"a/g/l ResolvedRefs InvalidRouteKinds", "a/r Accepted NotAllowedByListeners"}, nil},
		"a listener waits for its Secret in the table": {list{tlsGateway("name: missing"), appRoute},
			list{"a/g/l ResolvedRefs InvalidCertificateRef"}, list{"443 x.test a/r"}},
		"a foreign Secret": {list{tlsGateway("name: s, namespace: b"), appRoute, grant("HTTPRoute", "kind: Secret")},
			list{"a/g/l ResolvedRefs RefNotPermitted"}, list{"443 x.test nothing"}},
		"a granted Secret": {list{tlsGateway("name: s, namespace: b"), grant("Gateway", "kind: Secret")}, nil, nil},
		"no CA for clients": {
			list{tlsGateway("name: s") + ", tls: {frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: missing}]}}}}", appRoute},
			list{"a/g/l Accepted NoValidCACertificate", "a/g/l ResolvedRefs InvalidCACertificateRef"}, list{"443 x.test nothing"}},
		"an unknown section": {list{web, "HTTP a/r parentRefs: [{name: g, sectionName: x}]"}, list{"a/r Accepted NoMatchingParent"}, nil},
		"a foreign route":    {list{web, "HTTP b/r parentRefs: [{name: g, namespace: a}]"}, list{"b/r Accepted NotAllowedByListeners"}, nil},
		"a selector of namespaces": {list{plainGateway("a/g", "allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: b}}}}"),
			appRoute, "HTTP b/r parentRefs: [{name: g, namespace: a}], " + toApp}, list{"a/r Accepted NotAllowedByListeners"}, list{"80 x.test b/r"}},
		"hostnames intersect": {list{plainGateway("a/g", "hostname: '*.x.test'"), hostRoute("a/apex", "x.test"), hostRoute("a/wide", "'*.test'"), hostRoute("a/deep", "a.b.x.test")},
			list{"a/apex Accepted NoMatchingListenerHostname"}, list{"80 a.b.x.test a/deep", "80 b.x.test a/wide", "80 z.test nothing"}},
		"the older route wins":              {list{web, hostRoute("a/z", "x.test"), hostRoute("a/b", "x.test")}, nil, list{"80 x.test a/z"}},
		"a UDP port":                        {list{web, withRules("{backendRefs: [{name: app, port: 53}]}")}, list{"a/r ResolvedRefs BackendNotFound"}, nil},
		"an external name":                  {list{web, withRules("{backendRefs: [{name: external, port: 80}]}")}, list{"a/r ResolvedRefs InvalidKind"}, nil},
		"a grant for another name":          {list{web, foreign, grant("HTTPRoute", "kind: Service, name: x")}, list{"a/r ResolvedRefs RefNotPermitted"}, nil},
		"a granted Service":                 {list{web, foreign, grant("HTTPRoute", "kind: Service, name: app")}, nil, nil},
		"internal, on the nodes' addresses": {list{web + internal, appRoute}, list{"a/g Accepted InvalidParameters"}, list{"80 x.test nothing"}},
		"internal, on its own address":      {list{plainGateway("a/own", "") + internal}, nil, nil},
		"only a bad pattern": {list{web, withRules("{matches: [{path: {type: RegularExpression, value: 'a)|(b'}}]}")},
			list{"a/r Accepted UnsupportedValue"}, nil},
		"one bad pattern": {list{web, withRules("{}, {matches: [{headers: [{type: RegularExpression, name: a, value: '('}]}]}")},
			list{"a/r PartiallyInvalid UnsupportedValue"}, list{"80 x.test a/r"}},
		"policies": {list{web, appRoute, backendPolicy("p", "", "ca"), backendPolicy("o", "", "ca"), backendPolicy("q", "sectionName: h2", "missing"),
			backendPolicy("s", "sectionName: x", "ca")},
			list{"a/o Accepted Conflicted", "a/q Accepted NoValidCACertificate", "a/q ResolvedRefs InvalidCACertificateRef", "a/s Accepted TargetNotFound"}, nil},

		"the older Gateway keeps its listener": {list{plainGateway("b/g", ""), web, appRoute}, list{"a/g/l Accepted HostnameConflict"}, list{"80 x.test nothing"}},
		"an own address has no rivals":         {list{hostIngress("b/i", "x.test"), plainGateway("a/own", "hostname: x.test")}, nil, list{"80 x.test b/i"}},
		"a listener takes no host of an Ingress": {list{hostIngress("b/i", "x.test"), plainGateway("a/g", "hostname: x.test")},
			list{"a/g/l Accepted HostnameConflict"}, list{"80 x.test b/i"}},
		"a route takes no host of an Ingress": {list{web, hostIngress("b/i", "x.test"), hostRoute("a/r", "x.test, z.test")},
			list{"a/r PartiallyInvalid HostnameConflict"}, list{"80 x.test b/i", "80 z.test a/r"}},
		"an Ingress takes no host below a wildcard": {list{plainGateway("a/g", "hostname: '*.test'"), appRoute, hostIngress("b/i", "a.x.test")}, nil, list{"80 a.x.test a/r"}},
		"a wildcard hides no older host": {list{hostIngress("b/i", "x.test"), plainGateway("c/g", ""), hostRoute("c/r", "c.test"), plainGateway("a/g", "hostname: '*.test'"), appRoute},
			nil, list{"80 x.test b/i", "80 c.test c/r", "80 z.test a/r"}},
		"nested wildcards hide nothing": {list{plainGateway("a/g", "hostname: '*.test'"), hostRoute("a/r", "a.x.test"), hostIngress("a/i", "*.x.test")},
			nil, list{"80 a.x.test a/r", "80 b.x.test a/i"}},
		"passthrough hides no Ingress": {list{hostIngress("b/i", "x.test"), "Gateway a/g listeners: [{name: l, port: 443, protocol: TLS, tls: {mode: Passthrough}}]",
			"TLS a/r parentRefs: [{name: g}], hostnames: [z.test], " + toApp}, nil, list{"443 x.test b/i", "443 z.test a/r"}},
	} {
		t.Run(name, func(t *testing.T) {
			in, w := parse(t, c.objects...)
			res := Translate(in)
			if diff := cmp.Diff(c.faults, faults(res)); diff != "" {
				t.Error(diff)
			}
			for _, line := range c.answers {
				var port uint16
				var host, want string
				if _, err := fmt.Sscan(line, &port, &host, &want); err != nil {
					t.Fatal(err)
				}
				if got := answer(in, res, port, host); got != want {
					t.Errorf("%s:%d reaches %s, want %s", host, port, got, want)
				}
			}
			asked := w.asked
			if strings.Contains(fmt.Sprint(c.faults), "RefNotPermitted") && strings.Contains(fmt.Sprint(asked), " b/") {
				t.Errorf("a forbidden object was looked up: %v", asked)
			}
			w.asked = map[string]bool{}
			w.empty = true
			Translate(in)
			if !maps.Equal(asked, w.asked) {
				t.Errorf("the look-ups depend on their results: %v, then %v", asked, w.asked)
			}
		})
	}
}

func rulesOf(t *testing.T, objects ...string) []*routing.Rule {
	t.Helper()
	in, _ := parse(t, append(objects, web)...)
	return Translate(in).Listeners(nil)[0].Hosts[0].Rules
}

func TestADroppedRuleWithAuthenticationClosesItsPaths(t *testing.T) {
	rules := rulesOf(t, withRules("{backendRefs: [{name: app, port: 80}]}, "+
		"{matches: [{path: {type: RegularExpression, value: '/admin/(?!login).*'}}], filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP}}]}"))
	if len(rules) != 2 || rules[0].Match.Path != "^(?:/admin/.*)$" || rules[0].Status != 500 {
		t.Errorf("the first of %d rules is %+v", len(rules), rules[0])
	}
}

func TestPrecedence(t *testing.T) {
	for kind, order := range map[string]list{
		"HTTP": {"path: {type: Exact, value: /a}", "path: {type: RegularExpression, value: /.*}", "path: {value: /a/b}", "path: {value: /a}", "method: GET",
			"headers: [{name: a, value: b}, {name: c, value: d}]", "headers: [{name: a, value: b}, {name: A, value: c}]", "queryParams: [{name: a, value: b}]", ""},
		"GRPC": {"method: {service: s, method: m}", "method: {service: s}", "method: {method: m}", "headers: [{name: a, value: b}]", ""},
	} {
		var routes list
		for i, match := range slices.Backward(order) {
			routes = append(routes, fmt.Sprintf("%s a/%d parentRefs: [{name: g}], rules: [{matches: [{%s}]}]", kind, i, match))
		}
		rules := rulesOf(t, routes...)
		for i, match := range order {
			if rules[i].Source.Name != fmt.Sprint(i) {
				t.Errorf("%s: place %d has %+v, want {%s}", kind, i, rules[i].Match, match)
			}
		}
	}
}

func TestRules(t *testing.T) {
	app := routing.Backend{Endpoints: routing.EndpointsKey{Namespace: "a", Service: "app", Port: "81"}, HTTP2: true}
	for spec, want := range map[string]routing.Rule{
		"backendRefs: [{name: app, port: 81, weight: 0}, {name: missing, port: 80}]": {Backends: []routing.Backend{app, {Invalid: true, Weight: 1}}},
		"timeouts: {request: 1m30s}, retry: {attempts: 99, codes: [503]}": {
			Timeouts: routing.Timeouts{Request: 90 * time.Second}, Retry: &routing.Retry{Attempts: maxRetries, Codes: []int{503}}},
		"sessionPersistence: {sessionName: s, absoluteTimeout: 1h, cookieConfig: {lifetimeType: Permanent}}": {
			Sticky: &routing.Sticky{Name: "s", Lifetime: time.Hour, MaxAge: time.Hour}},
		"filters: [{requestMirror: {backendRef: {name: app, port: 81}, fraction: {numerator: 1, denominator: 4}}}, {requestMirror: {backendRef: {name: missing}}}]": {
			Filters: routing.Filters{Mirrors: []routing.Mirror{{Backend: app, Fraction: 0.25}}}},
		"filters: [{urlRewrite: {hostname: h, path: {type: ReplacePrefixMatch, replacePrefixMatch: /b}}}]": {
			Filters: routing.Filters{RewriteHost: "h", RewritePath: &routing.PathRewrite{Type: routing.ReplacePrefix, Value: "/b"}}},
		"filters: [{externalAuth: {protocol: HTTP, backendRef: {name: app, port: 81}, http: {path: /check}}}]": {
			ExternalAuth: &routing.ExternalAuth{Backend: &app, PathPrefix: "/check"}},
		"filters: [{externalAuth: {protocol: GRPC}}]": {Status: 500},
		"filters: [{type: ExtensionRef}]":             {Status: 500},
	} {
		want.Source = routing.Source{Kind: "HTTPRoute", Namespace: "a", Name: "r"}
		want.Match.Path = "/"
		if diff := cmp.Diff(&want, rulesOf(t, withRules("{"+spec+"}"))[0]); diff != "" {
			t.Errorf("%s: %s", spec, diff)
		}
	}
}

func TestPolicyOfAPortWinsAndABrokenPolicySendsNothing(t *testing.T) {
	got := rulesOf(t, withRules("{backendRefs: [{name: app, port: 80}, {name: app, port: 81}]}"),
		backendPolicy("all", "", "missing"), backendPolicy("port", "sectionName: web", "ca"))[0].Backends
	if got[0].Invalid || got[0].TLS.ServerName != "port.test" || got[0].TLS.CAs == "" || !got[1].Invalid {
		t.Errorf("backends: %+v", got)
	}
}
