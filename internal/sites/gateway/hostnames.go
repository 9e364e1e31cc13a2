package gateway

import (
	"slices"
	"strings"

	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

// covers reports whether the pattern matches every host that name matches. Both may be wildcards, and "" matches all.
func covers(pattern, name string) bool {
	suffix, wildcard := strings.CutPrefix(pattern, "*")
	return pattern == "" || pattern == name || wildcard && strings.HasSuffix(name, suffix)
}

// covering returns all patterns that cover a name, the most specific first.
func covering(name string) []string {
	patterns := []string{name}
	for rest := strings.TrimPrefix(name, "*."); rest != ""; {
		_, rest, _ = strings.Cut(rest, ".")
		if rest == "" {
			return append(patterns, "")
		}
		patterns = append(patterns, "*."+rest)
	}
	return patterns
}

// intersect returns the names that both a listener and a route match.
func intersect(listener string, route []v1.Hostname) (names []string) {
	if len(route) == 0 {
		return []string{listener}
	}
	for _, name := range texts(route) {
		if covers(listener, name) {
			names = append(names, name)
		} else if covers(name, listener) {
			names = append(names, listener)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
