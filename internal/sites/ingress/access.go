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
func (s *site) readAccess(cas CAs) {
	a, rule := &s.notes, &s.template
	rule.AllowSources, rule.DenySources = readRanges(a, "whitelist-source-range"), readRanges(a, "denylist-source-range")
	if ranges := readRanges(a, "allowlist-source-range"); ranges != nil {
		rule.AllowSources = ranges
	}
	rule.BasicAuth, rule.ExternalAuth, s.clientAuth = s.readBasicAuth(), s.readExternalAuth(), s.readClientAuth(cas)
	if cmp.Or(a.text("satisfy"), "all") != "all" {
		a.ignore("satisfy", "a request must pass all checks")
	}
	if s.passthrough = a.boolean("ssl-passthrough", false); s.passthrough {
		s.needExactHosts("ssl-passthrough")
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

func (s *site) readBasicAuth() *routing.BasicAuth {
	a := &s.notes
	kind, realm, form, secret := a.text("auth-type"), a.text("auth-realm"), a.text("auth-secret-type"), s.secret("auth-secret")
	switch {
	case kind == "" && secret == "":
	case kind != "basic" || secret == "":
		a.refuse("auth-type", `write "basic", and name a Secret in auth-secret`)
	case form != "" && form != "auth-file":
		a.refuse("auth-secret-type", "remove it, and put an htpasswd file into the Secret's key auth")
	default:
		return &routing.BasicAuth{Realm: realm, Users: s.ingress.Namespace + "/" + secret}
	}
	return nil
}

func (s *site) readExternalAuth() *routing.ExternalAuth {
	a := &s.notes
	auth := &routing.ExternalAuth{Method: a.text("auth-method"), SignIn: routing.Template(a.text("auth-signin")),
		RequestHeaders: []string{"*"}, ResponseHeaders: list(a.text("auth-response-headers"))}
	target := a.text("auth-url")
	if target == "" {
		return nil
	}
	if auth.Method != "" && !httpguts.ValidHeaderFieldName(auth.Method) {
		a.refuse("auth-method", "write one method, such as GET")
	}
	if !httpguts.ValidHeaderFieldValue(target + string(auth.SignIn)) {
		a.refuse("auth-url", "write it and auth-signin on one line each")
	}
	if slices.ContainsFunc(auth.ResponseHeaders, func(name string) bool { return !httpguts.ValidHeaderFieldName(name) }) {
		a.refuse("auth-response-headers", "write names of headers between commas")
	}
	auth.URL = routing.Template(target)
	if strings.HasPrefix(target, "https://$host/") || strings.HasPrefix(target, "http://$host/") {
		s.needExactHosts("auth-url") // or the client would choose the server that checks it
		return auth
	}
	var err error
	if auth.Backend, err = backendOf(target, s.ingress.Namespace); err != nil {
		a.refuse("auth-url", err.Error())
	}
	return auth
}

func (s *site) readClientAuth(cas CAs) *routing.ClientAuth {
	const name = "auth-tls-secret"
	a := &s.notes
	secret, mode := s.secret(name), a.text("auth-tls-verify-client")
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

// backendOf returns the Service that a URL names, or nil for a host outside the cluster. The agent checks the addresses
// of such a host when it dials.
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
	case err == nil, len(labels) == 2, len(labels) > 2 && labels[2] != "svc":
		return nil, nil
	case len(labels) > 2 && labels[1] != namespace:
		return nil, errors.New("name a Service of the Ingress's own namespace, or the public URL of the other Service")
	}
	b := &routing.Backend{Weight: 1, Endpoints: routing.EndpointsKey{Namespace: namespace, Service: labels[0], Port: cmp.Or(u.Port(), "80")}}
	if u.Scheme == "https" {
		b.Endpoints.Port, b.TLS = cmp.Or(u.Port(), "443"), &routing.BackendTLS{ServerName: host, SkipVerify: true}
	}
	return b, nil
}
