package gate

import (
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
)

// checkPath refuses the paths of the API that a browser must not reach.
func checkPath(u *url.URL) error {
	p := strings.TrimSuffix(u.Path, "/")
	switch {
	case p != path.Clean("/"+p), strings.Contains(p, "%"), strings.Contains(strings.ToLower(u.RawPath), "%2f"):
		return Errorf(http.StatusBadRequest, "a path must have no empty part, no part of dots, and no escaped slash or percent sign")
	case strings.HasPrefix(p, "/holt") && !isForPage(p):
		return Errorf(http.StatusForbidden, "the console does not serve this path: use the holt command")
	case isProxy(strings.Split(strings.TrimPrefix(p, "/"), "/")):
		return Errorf(http.StatusForbidden, "the console refuses proxy subresources, because pods write their answers: use kubectl port-forward")
	}
	return nil
}

func isForPage(p string) bool {
	return strings.HasPrefix(p, "/holt/v1/console/") && p != PathLink || strings.HasPrefix(p, "/holt/v1/history/") ||
		p == "/holt/v1/plan" || p == "/holt/v1/diagnosis" || p == "/holt/v1/overview"
}

// isProxy looks at positions, because a namespace or an object may have the name proxy.
func isProxy(parts []string) bool {
	skip := func(n int) { parts = parts[min(n, len(parts)):] }
	next := func(word string) bool { return len(parts) > 0 && parts[0] == word }
	if next("apis") {
		skip(1) // the group
	}
	skip(2)
	if next("watch") {
		skip(1)
	}
	if next("namespaces") {
		skip(2)
	}
	if next("proxy") { // the deprecated prefix
		return true
	}
	skip(2) // resource and name
	return slices.ContainsFunc(parts, func(part string) bool { return strings.EqualFold(part, "proxy") })
}
