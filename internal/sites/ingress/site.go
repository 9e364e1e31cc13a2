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

	"github.com/holt-project/holt/internal/contract/cluster/limits"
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
	edits    routing.Snippet // the edits from other annotations, which readSnippets merges into the configuration-snippet
	server   *serverSnippet
	// closesHost is the name of an annotation that may restrict access to whole hosts, and that Holt cannot apply.
	closesHost string

	regex, redirectTLS, passthrough bool
	rewrite, appRoot                string
	clientAuth                      *routing.ClientAuth
	canary                          *canary
	exactHosts                      bool // its access rules work only for hosts without a wildcard

	paths              map[string][]path // by host; a host may have no paths
	ownHosts           []string          // of the rules; an Ingress with only a default backend has the host ""
	aliases            map[string]string // the host that each alias stands for
	fallback           *routing.Rule     // of the default backend
	pathless           *routing.Rule     // for pathlessHosts; may be nil
	pathlessHosts      map[string]bool   // the hosts of rules without paths
	claims             []*Claim
	cas                map[string]string // the CA certificates that the translation used, by Secret name
	authServiceProblem string
}

// routes reports whether the Ingress has a rule for the host, with or without paths.
func (s *site) routes(host string) bool {
	_, found := s.paths[host]
	return found
}

// path is a rule with the path that the Ingress gave it.
type path struct {
	text                 string
	rule                 *routing.Rule
	site                 *site
	spec                 *networkingv1.HTTPIngressPath // nil for a path that the Ingress does not list under its rules
	location, beatsRegex bool                          // a location of a server-snippet, and its modifier ^~
}

func newSite(in *networkingv1.Ingress, lookup Lookup) *site {
	s := &site{
		ingress:  in,
		claims:   appendClaims(nil, in),
		tls:      indexTLS(in),
		notes:    newAnnotations(in),
		paths:    map[string][]path{},
		aliases:  aliases(in),
		template: routing.Rule{Source: routing.Source{Kind: "Ingress", Namespace: in.Namespace, Name: in.Name}},
	}
	s.readTraffic()
	s.readBackend(lookup.CAs)
	s.readAccess(lookup)
	s.readSnippets()
	s.canary = readCanary(&s.notes)
	if s.canary != nil && restricts(&s.template) {
		s.notes.problems = append(s.notes.problems, Problem{Reason: AnnotationIgnored,
			Cause: "a canary has the access rules of its main Ingress, and not its own", Next: "move them to the main Ingress"})
	}
	s.notes.reportUnread()
	if b := in.Spec.DefaultBackend; b != nil {
		s.fallback = s.rule(routing.Match{}, *b)
	}
	for _, rule := range in.Spec.Rules {
		s.addRule(rule)
	}
	if len(in.Spec.Rules) == 0 && s.fallback != nil {
		s.ownHosts = []string{""}
	}
	for alias, host := range s.aliases {
		s.paths[alias] = s.paths[host]
		if s.pathlessHosts[host] {
			s.pathlessHosts[alias] = true
		}
	}
	if s.pathlessHosts != nil {
		s.pathless = s.ruleWithoutPaths()
	}
	for from, to := range wwwRedirects(in) {
		s.paths[from] = []path{s.redirect(routing.Match{Path: "/"}, &routing.Redirect{Status: http.StatusPermanentRedirect, Hostname: to})}
	}
	return s
}

// outdated reports whether the Ingress must be translated again, because an object that it refers to has changed.
func (s *site) outdated(lookup Lookup) bool {
	for secret, read := range s.cas {
		if lookup.CAs(s.ingress.Namespace, secret) != read {
			return true
		}
	}
	return s.template.ExternalAuth != nil && authServiceProblem(s.ingress, lookup) != s.authServiceProblem
}

func (s *site) addRule(rule networkingv1.IngressRule) {
	if rule.HTTP == nil && rule.Host != "" {
		if s.pathlessHosts == nil {
			s.pathlessHosts = map[string]bool{}
		}
		s.pathlessHosts[rule.Host] = true
	}
	paths, seen := s.paths[rule.Host]
	if !seen {
		s.ownHosts = append(s.ownHosts, rule.Host)
	}
	if s.appRoot != "" && !seen {
		paths = append(paths, s.redirect(routing.Match{PathType: routing.PathExact, Path: "/"},
			&routing.Redirect{URL: routing.Template(s.appRoot)}))
	}
	specs := ptr.Deref(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths
	for i := range specs {
		next := s.path(&specs[i])
		next.spec = &specs[i]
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

func writtenPath(p *networkingv1.HTTPIngressPath) string {
	return "/" + strings.TrimPrefix(p.Path, "/")
}

// rewrites reports whether rewrite-target applies to a path. As in ingress-nginx, a target that equals the path rewrites nothing.
func (s *site) rewrites(text string) bool { return s.rewrite != "" && s.rewrite != text }

// usesRegex reports whether the site's annotations make a path a regular expression.
func (s *site) usesRegex(text string) bool { return s.regex || s.rewrites(text) }

func (s *site) path(p *networkingv1.HTTPIngressPath) path {
	text := writtenPath(p)
	rewrites := s.rewrites(text)
	regex := s.usesRegex(text)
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
		if m, err = regexMatch(anchor, text, ")"); err != nil {
			// Return 503 instead of dropping the rule. Otherwise the requests would reach a shorter path that may be
			// less protected.
			literal := literalPrefix(text)
			next := fmt.Sprintf("rewrite %q as a valid RE2 regular expression (%v)", text, err)
			s.problem("the paths below "+literal+" return 503", next)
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
	if rewrites && isURL(s.rewrite) && rule.Status == 0 {
		s.redirectToTarget(rule)
	} else if rewrites {
		rule.Filters.RewritePath = &routing.PathRewrite{Type: routing.ReplaceTemplate, Value: s.rewrite}
	}
	return path{text: text, rule: rule, site: s}
}

// redirectToTarget applies a rewrite-target that is a URL, which nginx treats as a redirect.
func (s *site) redirectToTarget(rule *routing.Rule) {
	location, dropsQuery := strings.CutSuffix(s.rewrite, "?")
	answer := &routing.Answer{Status: http.StatusFound, Location: routing.Template(location), KeepQuery: !dropsQuery}
	rule.Snippets = append(slices.Clip(rule.Snippets), &routing.Snippet{Steps: []routing.Step{{Answer: answer}}})
}

// literalPrefix returns the text before the first special character of a regular expression. If that character makes the
// one before it optional, that one is left out too.
func literalPrefix(pattern string) string {
	end := strings.IndexAny(pattern+"(", "."+limits.RegexOperators)
	lastIsOptional := end > 1 && end < len(pattern) && strings.IndexByte("*?{", pattern[end]) >= 0
	if lastIsOptional {
		_, size := utf8.DecodeLastRuneInString(pattern[:end])
		end -= size
	}
	return pattern[:end]
}

// CommonPrefix returns text with which all matches of a regular expression begin, even if RE2 cannot compile the expression.
func CommonPrefix(pattern string) string {
	if indexOutsideGroups(pattern, '|') >= 0 {
		return ""
	}
	return literalPrefix(pattern)
}

func (s *site) rule(m routing.Match, to networkingv1.IngressBackend) *routing.Rule {
	if to.Service == nil {
		s.problem("resource backends are not supported and return 503", "use a Service")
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
	rule.Match = m
	rule.Backends = []routing.Backend{backend}
	rule.Sticky = stickyFor(rule.Sticky, m)
	return &rule
}

// closed returns a rule that responds with 503.
func (s *site) closed(m routing.Match) *routing.Rule {
	return &routing.Rule{Source: s.template.Source, Match: m, Status: http.StatusServiceUnavailable}
}

func (s *site) problem(cause, next string) {
	s.notes.problems = append(s.notes.problems, Problem{Reason: PathNotServed, Cause: cause, Next: next})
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

// challengePath matches the directory of ACME challenges, and the path of one token.
var challengePath = regexp.MustCompile(`^/\.well-known/acme-challenge(/[-\w]*)?$`)

func isChallenge(rule *routing.Rule) bool { return challengePath.MatchString(rule.Match.Path) }
