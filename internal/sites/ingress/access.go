package ingress

import (
	"cmp"
	"errors"
	"fmt"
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
	rule.AllowSources = readRanges(a, "whitelist-source-range")
	rule.DenySources = readRanges(a, "denylist-source-range")
	if ranges := readRanges(a, "allowlist-source-range"); ranges != nil {
		rule.AllowSources = ranges
	}
	rule.BasicAuth = s.readBasicAuth()
	rule.ExternalAuth = s.readExternalAuth(lookup)
	s.clientAuth = s.readClientAuth(lookup.CAs)

	switch satisfy := cmp.Or(a.text("satisfy"), "all"); {
	case satisfy == "any" && (rule.BasicAuth == nil || rule.ExternalAuth == nil):
		rule.SatisfyAny = rule.BasicAuth != nil || rule.ExternalAuth != nil
	case satisfy != "all":
		a.ignore("satisfy", `use "any" only with source ranges and a single kind of authentication`)
	}
	if global := a.text("enable-global-auth"); global != "" && global != "false" && rule.ExternalAuth == nil {
		a.closeRoutes("enable-global-auth", "Holt has no global authentication, so set auth-url, or remove the annotation")
	}
	if rule.BasicAuth != nil { // as in ingress-nginx, the backend does not get the password
		s.edits.RequestHeaders = append(s.edits.RequestHeaders, routing.HeaderEdit{Name: "Authorization"})
	}
	rule.Limits = readLimits(a)
	s.passthrough = a.boolean("ssl-passthrough", false)
	if s.passthrough {
		s.requireExactHosts("ssl-passthrough")
		if rule.Limits != nil {
			a.ignore("limit-rps", "Holt cannot count requests when ssl-passthrough is on, so set the rate limit in the backend")
		}
		if restricts(rule) || s.clientAuth != nil {
			a.closeRoutes("ssl-passthrough", "it would bypass the Ingress's other access checks, so move those checks into the backend")
		}
	}
}

func restricts(r *routing.Rule) bool {
	return r.BasicAuth != nil || r.ExternalAuth != nil || len(r.AllowSources)+len(r.DenySources) > 0
}

// readRanges returns the address ranges in an annotation. If they are invalid, it returns nil and makes all of the Ingress's
// routes return 503, so that a typo cannot lift a restriction.
func readRanges(a *annotations, name string) []netip.Prefix {
	text := a.text(name)
	ranges, err := feed.ParseRanges(text)
	if err != nil {
		a.closeRoutes(name, err.Error())
	} else if text != "" && ranges == nil {
		a.closeRoutes(name, "list at least one range")
	}
	return ranges
}

// readLimits reads the rate limits, with the defaults of ingress-nginx.
func readLimits(a *annotations) *routing.Limits {
	const maxLimit = 1_000_000
	l := &routing.Limits{
		PerSecond:   a.number("limit-rps", 0, 0, maxLimit),
		PerMinute:   a.number("limit-rpm", 0, 0, maxLimit),
		InFlight:    a.number("limit-connections", 0, 0, maxLimit),
		BurstFactor: cmp.Or(a.number("limit-burst-multiplier", 0, 0, maxLimit), 5),
	}
	// An invalid list is reported as ignored and exempts no client. The limits still apply.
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
	secretType := a.text("auth-secret-type")
	secret := s.secret("auth-secret")
	switch {
	case kind == "" && secret == "":
	case kind != "basic" || secret == "":
		a.closeRoutes("auth-type", `use "basic", and set auth-secret to the name of a Secret`)
	case secretType == "auth-map":
		return &routing.BasicAuth{Realm: realm, Users: s.ingress.Namespace + "/" + secret + userMapSuffix}
	case secretType != "" && secretType != "auth-file":
		a.closeRoutes("auth-secret-type", `use "auth-file" or "auth-map"`)
	default:
		return &routing.BasicAuth{Realm: realm, Users: s.ingress.Namespace + "/" + secret}
	}
	return nil
}

// readExternalAuth reads auth-url and its related annotations. After an invalid value it keeps reading and still returns a
// result, which is safe because closeRoutes makes all of the Ingress's routes return 503.
func (s *site) readExternalAuth(lookup Lookup) *routing.ExternalAuth {
	a := &s.notes
	auth := &routing.ExternalAuth{
		Method:          a.text("auth-method"),
		SignIn:          a.template("auth-signin"),
		SignInParameter: url.QueryEscape(a.text("auth-signin-redirect-param")),
		RequestHeaders:  []string{"*"},
		ResponseHeaders: list(a.text("auth-response-headers")),
	}
	target := a.text("auth-url")
	requestRedirect := a.template("auth-request-redirect")
	if target == "" {
		return nil
	}
	if auth.Method != "" && !httpguts.ValidHeaderFieldName(auth.Method) {
		a.closeRoutes("auth-method", "use a single method, such as GET")
	}
	if !httpguts.ValidHeaderFieldValue(target + string(auth.SignIn+requestRedirect)) {
		a.closeRoutes("auth-url", "remove the line breaks from auth-url, auth-signin and auth-request-redirect")
	}
	if slices.ContainsFunc(auth.ResponseHeaders, func(name string) bool { return !httpguts.ValidHeaderFieldName(name) }) {
		a.closeRoutes("auth-response-headers", "use a comma-separated list of header names")
	}
	auth.URL = routing.Template(target)
	if unknown := auth.URL.Unknown(a.groups); unknown != "" { // the server's decision may depend on it
		a.closeRoutes("auth-url", fmt.Sprintf("Holt does not support the variable %.80s, so use another one", unknown))
	}
	if requestRedirect != "" {
		auth.Edits = []routing.HeaderEdit{{Name: "X-Auth-Request-Redirect", Value: requestRedirect}}
	}
	if strings.HasPrefix(target, "https://$host/") || strings.HasPrefix(target, "http://$host/") {
		s.requireExactHosts("auth-url") // otherwise the client could choose the server that authenticates it
		return auth
	}
	var err error
	auth.Backend, err = backendOf(target, s.ingress.Namespace)
	if err != nil {
		a.closeRoutes("auth-url", err.Error())
		return auth
	}
	s.authServiceProblem = authServiceProblem(s.ingress, lookup)
	if s.authServiceProblem != "" {
		a.closeRoutes("auth-url", s.authServiceProblem)
	} else if auth.Backend == nil {
		s.checkShortName(target, lookup)
	}
	return auth
}

const maxVerifyDepth = 100

func (s *site) readClientAuth(cas CAs) *routing.ClientAuth {
	const name = "auth-tls-secret"
	a := &s.notes
	secret := s.secret(name)
	mode := a.text("auth-tls-verify-client")
	// As in ingress-nginx, the depth counts the intermediate CAs, and 0 means the default.
	depth := cmp.Or(a.number("auth-tls-verify-depth", 0, 0, maxVerifyDepth), 1)
	s.closesHost = unappliedClientAuth(a, secret, mode)
	if mode == "off" || (mode == "" && secret == "") {
		return nil
	}
	if secret == "" || (mode != "" && mode != "on") {
		a.closeRoutes("auth-tls-verify-client", `use "on" or "off", and set `+name+" to the name of a Secret")
		return nil
	}
	s.requireExactHosts(name)
	auth := &routing.ClientAuth{CAs: s.authorities(cas, secret), MaxChainLength: depth + 2}
	if auth.CAs == "" {
		a.closeRoutes(name, "create the Secret "+secret+" with the key ca.crt, and without ca.crl; "+
			"until then, HTTPS clients cannot even finish their handshake")
	}
	return auth
}

// unappliedClientAuth returns the annotation by which ingress-nginx would reject clients of the whole host, if Holt cannot apply
// it. secret is empty if the Ingress may not use the Secret that it names.
func unappliedClientAuth(a *annotations, secret, mode string) (annotation string) {
	switch {
	case a.text("auth-tls-secret") == "":
		return ""
	case a.values[fullName("auth-tls-match-cn")] != "": // left unread, so that reportUnread closes the Ingress's own routes
		return "auth-tls-match-cn"
	case mode == "off", strings.HasPrefix(mode, "optional"):
		return ""
	case secret == "":
		return "auth-tls-secret"
	case mode != "" && mode != "on":
		return "auth-tls-verify-client"
	}
	return ""
}

func (s *site) requireExactHosts(annotation string) {
	s.exactHosts = true
	rules := s.ingress.Spec.Rules
	if len(rules) == 0 || slices.ContainsFunc(rules, func(r networkingv1.IngressRule) bool { return !isExact(r.Host) }) {
		s.notes.closeRoutes(annotation, "set a host in every rule, and do not use wildcards")
	}
}

// secret reads an annotation that refers to a Secret. The annotation must also be listed in Secrets, or the Secret is never
// sent to the nodes.
func (s *site) secret(annotation string) string {
	text := s.notes.text(annotation)
	name := secretName(s.ingress, text)
	if name == "" && text != "" {
		s.notes.closeRoutes(annotation, "use a Secret in the same namespace as the Ingress")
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

// backendOf returns the Service that a URL points to, which may be in another namespace. It returns nil for a host outside the
// cluster, whose addresses the agent checks when it dials.
func backendOf(target, namespace string) (*routing.Backend, error) {
	u, err := url.Parse(target)
	if err != nil || !isPlainHTTPURL(u) {
		return nil, errors.New("use a URL of the form http://HOST/PATH or https://HOST/PATH")
	}
	host := strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
	ip, err := netip.ParseAddr(host)
	isIP := err == nil
	labels := strings.Split(host, ".")
	// NAME.NAMESPACE means a Service only in the Ingress's own namespace and over plain HTTP. See checkShortName.
	isShortDomain := len(labels) == 2 && (labels[1] != namespace || u.Scheme != "http")
	isLongDomain := len(labels) > 2 && labels[2] != "svc"
	switch {
	case host == "localhost", isIP && !ip.IsGlobalUnicast():
		return nil, errors.New("loopback and link-local addresses are not allowed, so use a Service")
	case isIP, isShortDomain, isLongDomain:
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

// isPlainHTTPURL reports whether u is an HTTP or HTTPS URL with a host, and has neither credentials nor a variable in its host.
func isPlainHTTPURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Hostname() != "" && u.User == nil && !strings.Contains(u.Host, "$")
}
