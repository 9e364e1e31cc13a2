package ingress

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/holt-project/holt/internal/sites/routing"
)

// accessKey includes the namespace, because access rules never affect the routes of another namespace. They do not need to,
// since those routes cannot reach the Services that the rules protect.
type accessKey struct{ namespace, host string }

// hostAccess holds the access rules that the Ingresses of one namespace give to one host. They apply to a request whichever of
// these Ingresses serves it. A hostAccess is immutable.
type hostAccess struct {
	host  string
	sites []*site // sorted by byGuardOrder, without canaries
	// sharedRegex is set if another namespace has a regular expression on the host.
	sharedRegex bool

	// Each of these is the oldest site with such a setting, or nil.
	serverSnippet, clientAuth, closedBy, closedLocations *site

	hasLocations, hasTLS bool
	guard                func() *routing.Guard // built on first use; may return nil
}

func newHostAccess(host string, sites []*site, sharedRegex bool) *hostAccess {
	a := &hostAccess{host: host, sites: sites, sharedRegex: sharedRegex}
	for _, s := range sites {
		if s.server != nil {
			a.serverSnippet = cmp.Or(a.serverSnippet, s)
			a.hasLocations = a.hasLocations || len(s.server.locations)+len(s.server.closedLocations) > 0
		}
		if s.server != nil && len(s.server.closedLocations) > 0 {
			a.closedLocations = cmp.Or(a.closedLocations, s)
		}
		a.hasTLS = a.hasTLS || s.tls.lists(host)
		if s.clientAuth != nil {
			a.clientAuth = cmp.Or(a.clientAuth, s)
		}
		if s.closesHost != "" {
			a.closedBy = cmp.Or(a.closedBy, s)
		}
	}
	a.guard = sync.OnceValue(a.buildGuard)
	return a
}

// guardFor returns the guard of a site's routes. It returns nil if their own access rules are enough.
func (a *hostAccess) guardFor(s *site) *routing.Guard {
	isAlone := len(a.sites) == 1 && a.sites[0] == s
	if isAlone && !a.hasLocations {
		return nil
	}
	return a.guard()
}

// restrictsPaths reports whether the site's annotations can keep a request for one of its own paths from the backend.
func (s *site) restrictsPaths() bool {
	snippetAnswers := slices.ContainsFunc(s.template.Snippets, func(block *routing.Snippet) bool { return len(block.Steps) > 0 })
	return restricts(&s.template) || snippetAnswers || s.notes.closed
}

// updateAccess finds the hosts that have access rules, and keeps the entries whose sites have not changed. It must run after
// assignHosts, so that an Ingress that may not use a host has no effect on it.
func (t *Translator) updateAccess() {
	sitesOf := map[accessKey][]*site{}
	for _, s := range t.sites {
		if s.restrictsPaths() || s.clientAuth != nil || s.server.guards() {
			for _, host := range s.ownHosts {
				sitesOf[accessKey{s.ingress.Namespace, host}] = nil
			}
		}
	}
	for _, s := range t.sites {
		for _, host := range s.ownHosts {
			key := accessKey{s.ingress.Namespace, host}
			if sites, isRestricted := sitesOf[key]; isRestricted && s.canary == nil {
				sitesOf[key] = append(sites, s)
			}
		}
	}
	old := t.access
	t.access = make(map[accessKey]*hostAccess, len(sitesOf))
	for key, sites := range sitesOf {
		if len(sites) == 0 {
			continue
		}
		slices.SortStableFunc(sites, byGuardOrder)
		a := old[key]
		sharedRegex := t.hasSharedRegex(key)
		if a == nil || a.sharedRegex != sharedRegex || !slices.Equal(a.sites, sites) {
			a = newHostAccess(key.host, sites, sharedRegex)
		}
		t.access[key] = a
	}
}

// byGuardOrder puts the oldest site first. Within one second, protected sites come first, and then the last name, as in
// ingress-nginx. Routes go to the first name, so a path that two such sites have gets the access rules of both.
func byGuardOrder(a, b *site) int {
	if byAge := a.ingress.CreationTimestamp.Compare(b.ingress.CreationTimestamp.Time); byAge != 0 {
		return byAge
	}
	switch {
	case a.restrictsPaths() == b.restrictsPaths():
		return cmp.Compare(b.ingress.Name, a.ingress.Name)
	case a.restrictsPaths():
		return -1
	}
	return 1
}

func (t *Translator) hasSharedRegex(key accessKey) bool {
	h := t.hosts[key.host]
	return h != nil && slices.ContainsFunc(h.sites, func(s *site) bool {
		isRegex := func(p path) bool { return p.spec != nil && s.usesRegex(writtenPath(p.spec)) }
		return s.ingress.Namespace != key.namespace && s.canary == nil && slices.ContainsFunc(s.paths[key.host], isRegex)
	})
}

// accessFor returns the access rules that the sites' routes on a host depend on.
func (t *Translator) accessFor(host string, sites []*site) (found map[accessKey]*hostAccess) {
	if len(t.access) == 0 {
		return nil
	}
	for _, s := range sites {
		for _, name := range s.protectingHosts(host, s.fallback != nil) {
			key := accessKey{s.ingress.Namespace, name}
			if t.access[key] == nil {
				continue
			}
			if found == nil {
				found = map[accessKey]*hostAccess{}
			}
			found[key] = t.access[key]
		}
	}
	return found
}

// protectingHosts returns the hosts whose access rules apply to a route of the site on the given host. An alias leads to the
// same Services as the host that it stands for, and so does a default backend that serves unknown hosts.
func (s *site) protectingHosts(host string, isFallback bool) []string {
	if origin, isAlias := s.aliases[host]; isAlias {
		return []string{host, origin}
	}
	if host != "" || !isFallback {
		return []string{host}
	}
	if slices.Contains(s.ownHosts, "") {
		return s.ownHosts
	}
	return append([]string{""}, s.ownHosts...)
}

// clientAuthSite returns the first site that asks the host's clients for certificates, or nil.
func (m *mergedHost) clientAuthSite(host string) *site {
	if !isExact(host) {
		return nil
	}
	for _, s := range m.sites {
		if s.routes(host) && s.clientAuth != nil {
			return s
		}
		if origin, isAlias := s.aliases[host]; isAlias {
			if a := m.access[accessKey{s.ingress.Namespace, origin}]; a != nil && a.clientAuth != nil {
				return a.clientAuth
			}
		}
	}
	return nil
}

// protect returns the path's rule with the access rules of the other Ingresses in its namespace. If Holt cannot apply one of
// them, the rule is closed. verified is the site whose client certificates the host requires, or nil.
func (m *mergedHost) protect(host string, p path, verified *site) *routing.Rule {
	rule := p.rule
	if len(m.access) == 0 || len(rule.Backends) == 0 || isChallenge(rule) {
		return rule
	}
	for _, name := range p.site.protectingHosts(host, p.rule == p.site.fallback) {
		a := m.access[accessKey{p.site.ingress.Namespace, name}]
		if a == nil {
			continue
		}
		if reason := a.whyClosed(p.site, verified); reason != "" {
			if host != "" || name == "" { // nobody expects a default backend to serve a protected host under other names
				m.closedPath(p.site, host+p.text, reason)
			}
			return p.site.closed(rule.Match)
		}
		if a.closedLocations != nil && name == host {
			m.closedPath(p.site, host+a.closedLocations.server.closedLocations[0].text, cannotApply("server-snippet", a.closedLocations))
		}
		rule = withServerSnippet(rule, p.site, a.serverSnippet)
		if guard := a.guardFor(p.site); guard != nil {
			rule = new(*rule)
			rule.Guards = append(slices.Clip(rule.Guards), guard)
		}
	}
	return rule
}

// whyClosed explains why the site's routes cannot be served with these access rules, or returns "".
func (a *hostAccess) whyClosed(s, verified *site) string {
	switch {
	case a.closedBy != nil:
		return cannotApply(a.closedBy.closesHost, a.closedBy)
	case a.clientAuth != nil && (verified == nil || verified.clientAuth.CAs != a.clientAuth.clientAuth.CAs):
		return cannotApply("auth-tls-secret", a.clientAuth)
	case s.passthrough && a.guardFor(s) != nil:
		return "ssl-passthrough would bypass the access rules of the host's other Ingresses"
	}
	return ""
}

func cannotApply(annotation string, s *site) string {
	return fmt.Sprintf("Holt cannot apply the %s of the Ingress %s, which may restrict access", annotation, s.ingress.Name)
}

// closedPath reports the first path of a site that the access rules of another Ingress close.
func (m *mergedHost) closedPath(s *site, hostAndPath, reason string) {
	if m.hasClosedPath[s] {
		return
	}
	if m.hasClosedPath == nil {
		m.hasClosedPath = map[*site]bool{}
	}
	m.hasClosedPath[s] = true
	cause := hostAndPath + " returns 503, because " + reason
	m.problem(s, Problem{Reason: RoutesClosed, Cause: cause, Next: "correct or remove that annotation"})
}
