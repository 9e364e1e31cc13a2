package ingress

import (
	"cmp"
	"errors"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/routing"
)

// readAccess reads the annotations that restrict access. A mistake in any of them closes the routes.
func (s *site) readAccess(lookup Lookup) {
	a := &s.notes
	rule := &s.template
	rule.AllowSources, rule.DenySources = readRanges(a, "whitelist-source-range"), readRanges(a, "denylist-source-range")
	if ranges := readRanges(a, "allowlist-source-range"); ranges != nil {
		rule.AllowSources = ranges
	}
	rule.BasicAuth, rule.ExternalAuth, s.clientAuth = s.readBasicAuth(), s.readExternalAuth(lookup), s.readClientAuth(lookup.CAs)
	switch satisfy := cmp.Or(a.text("satisfy"), "all"); {
	case satisfy == "any" && (rule.BasicAuth == nil || rule.ExternalAuth == nil):
		rule.SatisfyAny = rule.BasicAuth != nil || rule.ExternalAuth != nil
	case satisfy != "all":
		a.ignore("satisfy", `write "any" with source ranges and one kind of authentication`)
	}
	if global := a.text("enable-global-auth"); global != "" && global != "false" && rule.ExternalAuth == nil {
		a.refuse("enable-global-auth", "Holt has no global authentication, so set auth-url, or remove the annotation")
	}
	if rule.BasicAuth != nil { // as in ingress-nginx, the backend does not get the password
		s.edits.RequestHeaders = append(s.edits.RequestHeaders, routing.HeaderEdit{Name: "Authorization"})
	}
	rule.Limits = readLimits(a)
	s.passthrough = a.boolean("ssl-passthrough", false)
	if s.passthrough {
		s.needExactHosts("ssl-passthrough")
		if rule.Limits != nil {
			a.ignore("limit-rps", "Holt cannot count the requests of ssl-passthrough, so limit them in the backend")
		}
		if restricts(rule) || s.clientAuth != nil {
			a.refuse("ssl-passthrough", "it would bypass the other checks, so move these into the backend")
		}
	}
}

func restricts(r *routing.Rule) bool {
	return r.BasicAuth != nil || r.ExternalAuth != nil || len(r.AllowSources)+len(r.DenySources) > 0
}

func readRanges(a *annotations, name string) []netip.Prefix {
	text := a.text(name)
	ranges, err := feed.ParseRanges(text)
	if err != nil {
		a.refuse(name, err.Error())
	} else if text != "" && ranges == nil {
		a.refuse(name, "name at least one range")
	}
	return ranges
}

// readLimits has the defaults of ingress-nginx.
func readLimits(a *annotations) *routing.Limits {
	const most = 1_000_000
	l := &routing.Limits{PerSecond: a.number("limit-rps", 0, 0, most), PerMinute: a.number("limit-rpm", 0, 0, most),
		InFlight: a.number("limit-connections", 0, 0, most), BurstFactor: cmp.Or(a.number("limit-burst-multiplier", 0, 0, most), 5)}
	for _, name := range []string{"limit-whitelist", "limit-allowlist"} {
		if ranges, err := feed.ParseRanges(a.text(name)); err != nil {
			a.ignore(name, err.Error())
		} else {
			l.Exempt = append(l.Exempt, ranges...)
		}
	}
	if l.PerSecond+l.PerMinute+l.InFlight == 0 {
		return nil
	}
	return l
}

func (s *site) readBasicAuth() *routing.BasicAuth {
	a := &s.notes
	kind := a.text("auth-type")
	realm := a.text("auth-realm")
	form := a.text("auth-secret-type")
	secret := s.secret("auth-secret")
	switch {
	case kind == "" && secret == "":
	case kind != "basic" || secret == "":
		a.refuse("auth-type", `write "basic", and name a Secret in auth-secret`)
	case form == "auth-map":
		return &routing.BasicAuth{Realm: realm, Users: s.ingress.Namespace + "/" + secret + userMapSuffix}
	case form != "" && form != "auth-file":
		a.refuse("auth-secret-type", `write "auth-file" or "auth-map"`)
	default:
		return &routing.BasicAuth{Realm: realm, Users: s.ingress.Namespace + "/" + secret}
	}
	return nil
}

func (s *site) readExternalAuth(lookup Lookup) *routing.ExternalAuth {
	a := &s.notes
	auth := &routing.ExternalAuth{Method: a.text("auth-method"), SignIn: a.template("auth-signin"),
		SignInParameter: url.QueryEscape(a.text("auth-signin-redirect-param")),
		RequestHeaders:  []string{"*"}, ResponseHeaders: list(a.text("auth-response-headers"))}
	target := string(a.template("auth-url"))
	back := a.template("auth-request-redirect")
	if target == "" {
		return nil
	}
	if auth.Method != "" && !httpguts.ValidHeaderFieldName(auth.Method) {
		a.refuse("auth-method", "write one method, such as GET")
	}
	if !httpguts.ValidHeaderFieldValue(target + string(auth.SignIn+back)) {
		a.refuse("auth-url", "write it, auth-signin and auth-request-redirect on one line each")
	}
	if slices.ContainsFunc(auth.ResponseHeaders, func(name string) bool { return !httpguts.ValidHeaderFieldName(name) }) {
		a.refuse("auth-response-headers", "write names of headers between commas")
	}
	auth.URL = routing.Template(target)
	if back != "" {
		auth.Edits = []routing.HeaderEdit{{Name: "X-Auth-Request-Redirect", Value: back}}
	}
	if strings.HasPrefix(target, "https://$host/") || strings.HasPrefix(target, "http://$host/") {
		s.needExactHosts("auth-url") // or the client would choose the server that checks it
		return auth
	}
	var err error
	if auth.Backend, err = backendOf(target, s.ingress.Namespace); err != nil {
		a.refuse("auth-url", err.Error())
	} else if s.authRefusal = authRefusal(s.ingress, lookup); s.authRefusal != "" {
		a.refuse("auth-url", s.authRefusal)
	} else if auth.Backend == nil {
		s.checkShortName(target, lookup)
	}
	return auth
}

func (s *site) readClientAuth(cas CAs) *routing.ClientAuth {
	const name = "auth-tls-secret"
	a := &s.notes
	secret := s.secret(name)
	mode := a.text("auth-tls-verify-client")
	if a.text("auth-tls-verify-depth") != "" {
		a.ignore("auth-tls-verify-depth", "every chain to the Secret's ca.crt is accepted")
	}
	if mode == "off" || mode == "" && secret == "" {
		return nil
	}
	if secret == "" || mode != "" && mode != "on" {
		a.refuse("auth-tls-verify-client", `write "on" or "off", and name a Secret in `+name)
		return nil
	}
	s.needExactHosts(name)
	auth := &routing.ClientAuth{CAs: s.authorities(cas, secret)}
	if auth.CAs == "" {
		a.refuse(name, "create the Secret "+secret+" with the key ca.crt, and without ca.crl")
	}
	return auth
}

func (s *site) needExactHosts(annotation string) {
	s.exactHosts = true
	rules := s.ingress.Spec.Rules
	if len(rules) == 0 || slices.ContainsFunc(rules, func(r networkingv1.IngressRule) bool { return !isExact(r.Host) }) {
		s.notes.refuse(annotation, "give every rule a host without a wildcard")
	}
}

// secret reads an annotation that names a Secret. The function Secrets has to list the annotation.
func (s *site) secret(annotation string) string {
	text := s.notes.text(annotation)
	name := secretName(s.ingress, text)
	if name == "" && text != "" {
		s.notes.refuse(annotation, "name a Secret of the Ingress's own namespace")
	}
	return name
}

// secretName reads NAME or NAMESPACE/NAME. It returns "" for another namespace.
func secretName(in *networkingv1.Ingress, text string) string {
	if name := strings.TrimPrefix(strings.TrimSpace(text), in.Namespace+"/"); !strings.Contains(name, "/") {
		return name
	}
	return ""
}

func (s *site) authorities(cas CAs, secret string) string {
	if s.cas == nil {
		s.cas = map[string]string{}
	}
	s.cas[secret] = cas(s.ingress.Namespace, secret)
	return s.cas[secret]
}

// backendOf returns the Service that a URL names, which may be in another namespace. It returns nil for a host outside the
// cluster, whose addresses the agent checks when it dials.
func backendOf(target, namespace string) (*routing.Backend, error) {
	u, err := url.Parse(target)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || strings.Contains(u.Host, "$") {
		return nil, errors.New("write a URL of the form http://HOST/PATH or https://HOST/PATH")
	}
	host := strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
	ip, err := netip.ParseAddr(host)
	labels := strings.Split(host, ".")
	switch {
	case host == "localhost", err == nil && !ip.IsGlobalUnicast():
		return nil, errors.New("loopback and link-local addresses are not allowed, so name a Service")
	case err == nil, len(labels) == 2 && (labels[1] != namespace || u.Scheme != "http"), len(labels) > 2 && labels[2] != "svc":
		return nil, nil
	case len(labels) > 2:
		namespace = labels[1]
	}
	b := &routing.Backend{Weight: 1, Endpoints: routing.EndpointsKey{Namespace: namespace, Service: labels[0], Port: cmp.Or(u.Port(), "80")}}
	if u.Scheme == "https" {
		b.Endpoints.Port = cmp.Or(u.Port(), "443")
		b.TLS = &routing.BackendTLS{ServerName: host, SkipVerify: true}
	}
	return b, nil
}
