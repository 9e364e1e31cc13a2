package ingress

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/sites/routing"
)

// site is the translation of one Ingress, without regard to other Ingresses.
type site struct {
	ingress *networkingv1.Ingress
	notes   annotations
	tls     tlsEntries
	// template and backend hold what the annotations say about every rule and every backend.
	template routing.Rule
	backend  routing.Backend
	edits    routing.Snippet // of annotations; it becomes a part of the configuration-snippet
	server   *serverSnippet

	regex, redirectTLS, passthrough bool
	rewrite, appRoot                string
	clientAuth                      *routing.ClientAuth
	canary                          *canary
	exactHosts                      bool // its access rules hold only for hosts without a wildcard

	paths       map[string][]path // by host; a host may have no paths
	fallback    *routing.Rule     // of the default backend
	claims      []*Claim
	cas         map[string]string // what it has read, by the Secret's name
	authRefusal string
}

// path is a rule with the path that the Ingress gave it.
type path struct {
	text                 string
	rule                 *routing.Rule
	site                 *site
	location, beatsRegex bool // a location of a server-snippet, and its modifier ^~
}

func newSite(in *networkingv1.Ingress, lookup Lookup) *site {
	s := &site{ingress: in, claims: appendClaims(nil, in), tls: indexTLS(in), notes: newAnnotations(in), paths: map[string][]path{},
		template: routing.Rule{Source: routing.Source{Kind: "Ingress", Namespace: in.Namespace, Name: in.Name}}}
	s.readTraffic()
	s.readBackend(lookup.CAs)
	s.readAccess(lookup)
	s.readSnippets()
	s.canary = readCanary(&s.notes)
	s.notes.reportUnread()
	if b := in.Spec.DefaultBackend; b != nil {
		s.fallback = s.rule(routing.Match{}, *b)
	}
	for _, rule := range in.Spec.Rules {
		s.addRule(rule)
	}
	for alias, host := range aliases(in) {
		s.paths[alias] = s.paths[host]
	}
	for from, to := range wwwRedirects(in) {
		s.paths[from] = []path{s.redirect(routing.Match{Path: "/"}, &routing.Redirect{Status: http.StatusPermanentRedirect, Hostname: to})}
	}
	return s
}

// outdated reports whether the objects that the Ingress names have changed its translation.
func (s *site) outdated(lookup Lookup) bool {
	for secret, read := range s.cas {
		if lookup.CAs(s.ingress.Namespace, secret) != read {
			return true
		}
	}
	return s.template.ExternalAuth != nil && authRefusal(s.ingress, lookup) != s.authRefusal
}

func (s *site) addRule(rule networkingv1.IngressRule) {
	paths, seen := s.paths[rule.Host]
	if s.appRoot != "" && !seen {
		paths = append(paths, s.redirect(routing.Match{PathType: routing.PathExact, Path: "/"},
			&routing.Redirect{URL: routing.Template(s.appRoot)}))
	}
	for _, p := range ptr.Deref(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths {
		next := s.path(p)
		if s.redirectTLS && s.tls.lists(rule.Host) {
			next.rule = redirected(next.rule)
		}
		paths = append(paths, next)
	}
	s.paths[rule.Host] = paths
}

func (s *site) redirect(m routing.Match, to *routing.Redirect) path {
	return path{text: m.Path, rule: &routing.Rule{Source: s.template.Source, Match: m, Filters: routing.Filters{Redirect: to}}, site: s}
}

func (s *site) path(p networkingv1.HTTPIngressPath) path {
	text := "/" + strings.TrimPrefix(p.Path, "/")
	// As in ingress-nginx, a target that equals the path rewrites nothing.
	rewrites := s.rewrite != "" && s.rewrite != text
	regex := s.regex || rewrites
	challenge := challengePath.MatchString(text)
	if challenge { // the solver expects the CA's own path
		regex = false
		rewrites = false
	}
	m := routing.Match{PathType: routing.PathStringPrefix, Path: text}
	switch kind := ptr.Deref(p.PathType, ""); {
	case kind == networkingv1.PathTypeExact:
		m.PathType = routing.PathExact
	case regex:
		var err error
		if m, err = regexMatch(text); err != nil {
			// Without a rule, the requests would reach a shorter path that may be less protected.
			end := strings.IndexAny(text+"(", `\.+*?()|[]{}^$`)
			if end > 1 && end < len(text) && strings.IndexByte("*?{", text[end]) >= 0 { // the last character is optional
				_, size := utf8.DecodeLastRuneInString(text[:end])
				end -= size
			}
			literal := text[:end]
			s.problem("the paths below %s answer 503: write %q in the syntax of RE2 (%v)", literal, text, err)
			return path{text: text, rule: s.closed(routing.Match{PathType: routing.PathRegex, Path: "(?i)^" + literal}), site: s}
		}
	case kind == networkingv1.PathTypePrefix:
		text = "/" + strings.Trim(text, "/")
		m = routing.Match{PathType: routing.PathPrefix, Path: text}
	}
	rule := s.rule(m, p.Backend)
	if challenge { // as no-auth-locations and no-tls-redirect-locations of ingress-nginx
		rule.BasicAuth = nil
		rule.ExternalAuth = nil
		rule.SatisfyAny = false
		rule.RedirectToHTTPS = false
	}
	if rewrites && isURL(s.rewrite) && rule.Status == 0 { // nginx's rewrite redirects
		location, dropsQuery := strings.CutSuffix(s.rewrite, "?")
		answer := &routing.Answer{Status: http.StatusFound, Location: routing.Template(location), KeepQuery: !dropsQuery}
		rule.Snippets = append(slices.Clip(rule.Snippets), &routing.Snippet{Steps: []routing.Step{{Answer: answer}}})
	} else if rewrites {
		rule.Filters.RewritePath = &routing.PathRewrite{Type: routing.ReplaceTemplate, Value: s.rewrite}
	}
	return path{text: text, rule: rule, site: s}
}

func (s *site) rule(m routing.Match, to networkingv1.IngressBackend) *routing.Rule {
	if to.Service == nil {
		s.problem("a backend that is a resource answers 503: name a Service")
	}
	if to.Service == nil || s.notes.closed {
		return s.closed(m)
	}
	rule := s.template
	backend := s.backend
	backend.Endpoints = routing.EndpointsKey{Namespace: s.ingress.Namespace, Service: to.Service.Name, Port: to.Service.Port.Name}
	if backend.Endpoints.Port == "" {
		backend.Endpoints.Port = strconv.Itoa(int(to.Service.Port.Number))
	}
	rule.Match, rule.Backends, rule.Sticky = m, []routing.Backend{backend}, stickyFor(rule.Sticky, m)
	return &rule
}

func (s *site) closed(m routing.Match) *routing.Rule {
	return &routing.Rule{Source: s.template.Source, Match: m, Status: http.StatusServiceUnavailable}
}

func (s *site) problem(format string, args ...any) {
	s.notes.problems = append(s.notes.problems, Problem{PathNotServed, fmt.Sprintf(format, args...)})
}

// redirected returns the rule with a redirect to HTTPS. The challenges of cert-manager stay on HTTP.
func redirected(rule *routing.Rule) *routing.Rule {
	if rule.RedirectToHTTPS || isChallenge(rule) {
		return rule
	}
	next := *rule
	next.RedirectToHTTPS = true
	return &next
}

// challengePath matches the folder of ACME's challenges, and the path of one token.
var challengePath = regexp.MustCompile(`^/\.well-known/acme-challenge(/[-\w]*)?$`)

func isChallenge(rule *routing.Rule) bool { return challengePath.MatchString(rule.Match.Path) }
