package ingress

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/routing"
)

// mergedHost is the result of merging the sites of one host. It depends only on them and on their access rules, and is immutable.
type mergedHost struct {
	sites         []*site // sorted by age
	access        map[accessKey]*hostAccess
	plain, secure routing.Host
	named         *routing.Listener // replaces secure
	problems      []siteProblem
	hasClosedPath map[*site]bool // see closedPath
}

type siteProblem struct {
	site    *site
	problem Problem
}

func (m *mergedHost) problem(s *site, p Problem) {
	m.problems = append(m.problems, siteProblem{s, p})
}

// pathTaken returns the problem of a host and path that an older Ingress serves.
func pathTaken(hostAndPath string, older *site, next string) Problem {
	rival := problem.Rival{Kind: "Ingress", Namespace: older.ingress.Namespace, Name: older.ingress.Name}
	cause := fmt.Sprintf("%s is served by the older %s", hostAndPath, rival)
	return Problem{Reason: PathNotServed, Cause: cause, Next: next, Rival: rival}
}

// mergeHost combines the paths of all sites that use a host into its HTTP and HTTPS entries of the routing table.
func mergeHost(name string, sites []*site, access map[accessKey]*hostAccess) *mergedHost {
	m := &mergedHost{sites: sites, access: access}
	host := routing.Host{Name: name, SingleLabel: name != "" && !isExact(name), Certificates: m.certificates(name)}
	host.SpareCertificates = m.spareCertificates(name, host.Certificates)
	clientAuthSite := m.clientAuthSite(name)
	tls := false
	for _, s := range sites {
		host.Final = host.Final || s.routes(name) && name != ""
		tls = tls || s.tls.lists(name)
	}
	snippets, locations := m.serverSnippets(name)
	paths, canaries := m.mergePaths(name, locations)
	var passthrough *routing.Rule
	for _, p := range paths {
		rule := p.rule
		switch {
		case p.location:
		case clientAuthSite != nil && p.site.conflictsWithClientAuth(clientAuthSite.clientAuth):
			m.problem(p.site, Problem{
				Reason: RoutesClosed,
				Cause:  name + p.text + " returns 503",
				Next:   fmt.Sprintf("use the same auth-tls-secret as the Ingress %s, which has the same host", clientAuthSite.ingress.Name),
			})
			rule = p.site.closed(rule.Match)
		default:
			rule = m.protect(name, p, clientAuthSite)
		}
		if p.site.passthrough && len(rule.Backends) > 0 && (passthrough == nil || p.text == "/") {
			passthrough = rule
		}
		rule = withServerSnippet(rule, p.site, snippets[p.site.ingress.Namespace])
		if (tls || p.site.passthrough) && p.site.redirectTLS {
			rule = redirected(rule)
		} else if host.SpareCertificates != nil && p.site.redirectTLS && !isChallenge(rule) {
			rule = new(*rule)
			rule.RedirectIfCertified = true
		}
		if c, ok := canaries[p.key()]; ok && len(rule.Backends) > 0 && len(c.rule.Backends) > 0 {
			host.Rules = append(host.Rules, c.site.canary.split(rule, c.rule.Backends[0].Endpoints)...)
		} else {
			host.Rules = append(host.Rules, rule)
		}
	}
	if s := snippets[sites[0].ingress.Namespace]; s != nil && len(s.server.block.Steps) > 0 { // it also answers for unknown paths
		host.Rules = append(host.Rules, withServerSnippet(&routing.Rule{Source: s.template.Source, Status: http.StatusNotFound}, s, s))
	}
	named := routing.Listener{Port: ports.HTTPS, Hostname: name}
	switch {
	case clientAuthSite != nil:
		named.Protocol = routing.HTTPS
		named.ClientAuth = clientAuthSite.clientAuth
		named.Hosts = []routing.Host{host}
		m.named = &named
		challenges := slices.DeleteFunc(slices.Clone(host.Rules), func(rule *routing.Rule) bool { return !isChallenge(rule) })
		// Plain HTTP is redirected. The 403 applies if a trusted proxy claims that the request came over HTTPS.
		host.Rules = append(challenges, &routing.Rule{Source: clientAuthSite.template.Source, RedirectToHTTPS: true, Status: http.StatusForbidden})
	case passthrough != nil:
		stream := &routing.Rule{Source: passthrough.Source, Backends: []routing.Backend{{Endpoints: passthrough.Backends[0].Endpoints, Weight: 1}}}
		named.Protocol = routing.TLSPassthrough
		named.Hosts = []routing.Host{{Name: name, Rules: []*routing.Rule{stream}}}
		m.named = &named
	default:
		m.secure = host
	}
	host.Certificates = nil
	m.plain = host
	return m
}

// conflictsWithClientAuth reports whether the site cannot be served on a host that verifies client certificates with auth.
func (s *site) conflictsWithClientAuth(auth *routing.ClientAuth) bool {
	return s.passthrough || (s.clientAuth != nil && s.clientAuth.CAs != auth.CAs)
}

// pathKey is the same for two paths that conflict.
type pathKey struct {
	text  string
	exact bool
}

func (p path) key() pathKey { return pathKey{p.text, p.rule.Match.PathType == routing.PathExact} }

// rank is highest for an exact path, and then higher for the longer path. A default backend has no text and comes last.
// As in nginx, the regular expressions of a server-snippet come before all other paths that are not exact.
func (p path) rank(hostHasRegex bool) int {
	if p.key().exact {
		return 1 << 30 // also beats a regular expression with a longer text
	}
	if p.location && p.rule.Match.PathType == routing.PathRegex {
		return 1 << 29
	}
	if p.beatsRegex && hostHasRegex {
		return 1<<29 + len(p.text)
	}
	return len(p.text)
}

// tieBreak orders paths of the same rank, highest first. The path that begins with more literal text is the more specific
// one, so /auth comes before /(.*). Locations come before both, and keep the order of their server-snippet.
func (p path) tieBreak() int {
	switch {
	case p.location:
		return math.MaxInt
	case p.key().exact: // exact paths never overlap
		return 0
	case p.rule.Match.PathType == routing.PathRegex:
		return len(literalPrefix(p.text))
	}
	return len(p.text)
}

// mergePaths returns a host's paths in the order of precedence, and the canaries of these paths.
// A location wins a tie, unless the path is an older one of another namespace.
func (m *mergedHost) mergePaths(host string, locations []path) (paths []path, canaries map[pathKey]path) {
	taken := map[pathKey]*site{}
	var canaryPaths []path
	for _, s := range m.sites {
		for _, p := range s.paths[host] {
			switch first := taken[p.key()]; {
			case s.canary != nil:
				canaryPaths = append(canaryPaths, p)
			case first == nil:
				taken[p.key()] = s
				paths = append(paths, p)
			case first != s:
				m.problem(s, pathTaken(host+p.text, first, "remove the path from one of the two"))
			}
		}
	}
	locations = slices.DeleteFunc(locations, func(p path) bool {
		other := taken[p.key()]
		lost := other != nil && other.ingress.Namespace != p.site.ingress.Namespace && compareAge(other.ingress, p.site.ingress) < 0
		if lost {
			m.problem(p.site, pathTaken(host+p.text, other, "remove the location from the server-snippet"))
		}
		return lost
	})
	paths = append(locations, paths...)
	for _, p := range canaryPaths {
		main := taken[p.key()]
		hasMain := main != nil && main.ingress.Namespace == p.site.ingress.Namespace
		if !hasMain || canaries[p.key()].site != nil {
			cause := fmt.Sprintf("the canary of %s%s needs a main Ingress with the same path in this namespace, "+
				"and that path can have only one canary", host, p.text)
			m.problem(p.site, Problem{Reason: PathNotServed, Cause: cause})
			continue
		}
		if canaries == nil {
			canaries = map[pathKey]path{}
		}
		canaries[p.key()] = p
	}
	if p, ok := catchAll(host, m.sites); ok {
		paths = append(paths, p)
	}
	regex := slices.ContainsFunc(paths, func(p path) bool { return !p.location && p.rule.Match.PathType == routing.PathRegex })
	if !regex {
		paths = append(paths, slashRedirects(paths)...)
	}
	slices.SortStableFunc(paths, func(a, b path) int {
		order := cmp.Compare(b.rank(regex), a.rank(regex))
		if order != 0 {
			return order
		}
		return cmp.Compare(b.tieBreak(), a.tieBreak())
	})
	return paths, canaries
}

// fallbackOf returns the site whose default backend gets a host's other requests, or nil. For unknown hosts, an Ingress
// without rules comes first.
func fallbackOf(host string, sites []*site) (found *site) {
	for _, s := range sites {
		switch {
		case s.fallback == nil, s.canary != nil:
		case len(s.paths) == 0 && (host == "" || found == nil):
			return s
		case found == nil && (s.routes(host) || host == ""):
			found = s
		}
	}
	return found
}
