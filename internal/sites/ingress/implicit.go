package ingress

import (
	"net/http"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/sites/routing"
)

// slashRedirects returns a redirect from /shop to /shop/ for each ImplementationSpecific path that ends with a slash, unless
// the host has the shorter path too. nginx does that for prefixes, so not on a host with regular expressions.
func slashRedirects(paths []path) (redirects []path) {
	defined := map[string]bool{}
	for _, p := range paths {
		defined[p.text] = true
	}
	for _, p := range paths {
		shorter, endsWithSlash := strings.CutSuffix(p.text, "/")
		isProxiedPrefix := p.rule.Match.PathType == routing.PathStringPrefix && len(p.rule.Backends) > 0
		if !isProxiedPrefix || !endsWithSlash || shorter == "" || defined[shorter] {
			continue
		}
		to := &routing.Redirect{Status: http.StatusMovedPermanently, Path: &routing.PathRewrite{Type: routing.ReplaceFullPath, Value: p.text}}
		redirects = append(redirects, p.site.redirect(routing.Match{PathType: routing.PathExact, Path: shorter}, to))
	}
	return redirects
}

// ruleWithoutPaths returns the rule for the hosts that the Ingress lists without any paths. It is nil unless the annotations
// can answer a request by themselves, with a redirect or a configuration-snippet.
func (s *site) ruleWithoutPaths() *routing.Rule {
	if s.notes.closed || s.canary != nil {
		return nil
	}
	rule := s.template
	if isURL(s.rewrite) {
		s.redirectToTarget(&rule)
	}
	answers := slices.ContainsFunc(rule.Snippets, func(block *routing.Snippet) bool {
		isServerSnippet := s.server != nil && block == s.server.block // mergeHost applies it to unknown paths
		return !isServerSnippet && len(block.Steps) > 0
	})
	if rule.Filters.Redirect != nil {
		return &rule
	}
	if !answers {
		return nil
	}
	rule.Status = http.StatusNotFound // for the requests that the snippets let pass
	return &rule
}

// catchAll returns the path that gets the requests which match none of a host's own paths.
func catchAll(host string, sites []*site) (p path, found bool) {
	if s := fallbackOf(host, sites); s != nil {
		return path{rule: s.fallback, site: s}, true
	}
	for _, s := range sites {
		if s.pathless != nil && s.pathlessHosts[host] {
			return path{rule: s.pathless, site: s}, true
		}
	}
	return path{}, false
}
