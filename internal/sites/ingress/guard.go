package ingress

import (
	"cmp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/sites/routing"
)

// Holt chooses a request's route as Kubernetes specifies, and ingress-nginx may choose another one. This file lists a host's
// paths as ingress-nginx matches them, so that the proxy can also apply the access rules of the path that it would choose.

// nginxPath is a path that ingress-nginx turns into a location. It treats ImplementationSpecific as Prefix.
type nginxPath struct {
	pathKey
	site     *site
	backends []routing.Backend
}

// precedence is the order in which nginx tries the kinds of locations, lowest first.
type precedence int

const (
	exactLocation precedence = iota
	beatsRegex               // the modifier ^~
	snippetRegex             // a server-snippet comes before the Ingresses' paths in nginx's configuration
	longestFirst
)

// guardEntry is a location of nginx.
type guardEntry struct {
	precedence precedence
	text       string
	rule       *routing.Rule
	restricts  bool
}

func compareEntries(a, b guardEntry) int {
	if a.precedence != b.precedence || a.precedence == snippetRegex {
		return cmp.Compare(a.precedence, b.precedence)
	}
	return cmp.Or(cmp.Compare(len(b.text), len(a.text)), strings.Compare(b.text, a.text))
}

// buildGuard returns nil if no path of the host has access rules.
func (a *hostAccess) buildGuard() *routing.Guard {
	paths, defined := a.nginxPaths()
	// A single regular expression makes ingress-nginx treat all paths of the host as regular expressions.
	isRegex := a.sharedRegex || slices.ContainsFunc(paths, func(p nginxPath) bool { return p.site.usesRegex(p.text) })
	entries := a.snippetEntries(isRegex)
	for _, p := range paths {
		if !isRegex {
			entries = append(entries, a.plainEntry(p))
			continue
		}
		hasExactTwin := defined[pathKey{p.text, true}]
		if entry, ok := a.regexEntry(p, hasExactTwin); ok {
			entries = append(entries, entry)
		}
	}
	slices.SortStableFunc(entries, compareEntries)
	// An open path matters only if it keeps requests from reaching a later one with access rules.
	for len(entries) > 0 && !entries[len(entries)-1].restricts {
		entries = entries[:len(entries)-1]
	}
	if len(entries) == 0 {
		return nil
	}
	guard := new(routing.Guard)
	for _, entry := range entries {
		guard.Rules = append(guard.Rules, entry.rule)
	}
	return guard
}

// nginxPaths returns the host's paths, each from the oldest Ingress that has it. The prefix "/" comes first.
func (a *hostAccess) nginxPaths() (paths []nginxPath, defined map[pathKey]bool) {
	rootKey := pathKey{text: "/"}
	root := nginxPath{pathKey: rootKey}
	defined = map[pathKey]bool{}
	if a.host != "" {
		root.site = a.sites[0] // unless some Ingress has the path
	} else if i := slices.IndexFunc(a.sites, func(s *site) bool { return len(s.paths) == 0 }); i >= 0 {
		root.site = a.sites[i] // a default backend without rules wins over the path
		defined[rootKey] = true
	}
	for _, s := range a.sites {
		for _, p := range s.paths[a.host] {
			if p.spec == nil || p.spec.Backend.Service == nil {
				continue
			}
			key := pathKey{writtenPath(p.spec), ptr.Deref(p.spec.PathType, "") == networkingv1.PathTypeExact}
			if defined[key] {
				continue
			}
			defined[key] = true
			if key == rootKey {
				root = nginxPath{key, s, p.rule.Backends}
			} else {
				paths = append(paths, nginxPath{key, s, p.rule.Backends})
			}
		}
	}
	if root.site != nil {
		paths = slices.Insert(paths, 0, root)
	}
	return paths, defined
}

// snippetEntries returns the locations of the server-snippets.
func (a *hostAccess) snippetEntries(hostIsRegex bool) (entries []guardEntry) {
	for _, s := range a.sites {
		if s.server == nil {
			continue
		}
		for _, p := range slices.Concat(s.server.locations, s.server.closedLocations) {
			entry := guardEntry{precedence: longestFirst, text: p.text, rule: p.rule, restricts: true}
			switch {
			case p.key().exact:
				entry.precedence = exactLocation
			case p.rule.Match.PathType == routing.PathRegex:
				entry.precedence = snippetRegex
			case hostIsRegex && p.beatsRegex:
				entry.precedence = beatsRegex
			case hostIsRegex && len(s.server.closedLocations) == 0:
				continue // in nginx the regular expressions take all its requests, and in Holt it is a route
			}
			entries = append(entries, entry)
		}
	}
	return entries
}

// plainEntry returns the path's location on a host without regular expressions.
func (a *hostAccess) plainEntry(p nginxPath) guardEntry {
	m := routing.Match{PathType: routing.PathStringPrefix, Path: literalPath(p.text)}
	switch {
	case p.exact:
		m.PathType = routing.PathExact
		return a.entry(p, exactLocation, p.text, m)
	case !strings.HasSuffix(p.text, "/"): // the locations "= /path" and "/path/"
		m.PathType = routing.PathPrefix
		return a.entry(p, longestFirst, p.text+"/", m)
	}
	return a.entry(p, longestFirst, p.text, m)
}

// regexEntry returns the path's location on a host with regular expressions. If Holt cannot compile the path, a protected one
// closes all that it may match, and an open one is left out, so that neither lets more requests in than nginx does.
func (a *hostAccess) regexEntry(p nginxPath, hasExactTwin bool) (entry guardEntry, ok bool) {
	pattern := p.text
	if hasExactTwin && !p.exact && !p.site.usesRegex(p.text) {
		pattern = strings.TrimSuffix(pattern, "/") + "/"
	}
	if !limits.LooksLikePattern(pattern) {
		return a.entry(p, longestFirst, p.text, routing.Match{PathType: routing.PathLoosePrefix, Path: literalPath(pattern)}), true
	}
	// Unlike in a route, the anchor covers only the first of several alternatives.
	m, err := regexMatch("(?i)^", pattern, "")
	entry = a.entry(p, longestFirst, p.text, m)
	if err != nil {
		entry.rule = p.site.closed(routing.Match{PathType: routing.PathLoosePrefix, Path: literalPath(CommonPrefix(pattern))})
		return entry, entry.restricts
	}
	return entry, true
}

func (a *hostAccess) entry(p nginxPath, order precedence, text string, m routing.Match) guardEntry {
	s := p.site
	entry := guardEntry{precedence: order, text: text, restricts: s.restrictsPaths()}
	switch {
	case s.notes.closed:
		entry.rule = s.closed(m)
	case entry.restricts:
		rule := s.template
		rule.Match = m
		rule.Backends = p.backends // for the variables $service_name and $service_port
		// Redirect first, as the site's own routes do, so that no password is sent over plain HTTP.
		rule.RedirectToHTTPS = rule.RedirectToHTTPS || (s.redirectTLS && a.hasTLS)
		entry.rule = &rule
	default:
		entry.rule = &routing.Rule{Source: s.template.Source, Match: m}
	}
	return entry
}

// literalPath escapes a path that nginx compares as it is written, because the proxy decodes the path of a routing.Match.
func literalPath(text string) string { return strings.ReplaceAll(text, "%", "%25") }
