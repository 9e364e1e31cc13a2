package gate

import (
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
)

// checkPath returns an error for API paths that a browser must not reach.
func checkPath(u *url.URL) error {
	p := strings.TrimSuffix(u.Path, "/")
	switch {
	case p != path.Clean("/"+p), strings.Contains(p, "%"), strings.Contains(strings.ToLower(u.RawPath), "%2f"):
		return Errorf(http.StatusBadRequest, "the path must not contain an empty segment, a '.' or '..' segment, an escaped slash or an escaped percent sign")
	case strings.HasPrefix(p, "/holt") && !isForPage(p):
		return Errorf(http.StatusForbidden, "the console does not serve this path: use the holt CLI instead")
	case isProxy(strings.Split(strings.TrimPrefix(p, "/"), "/")):
		return Errorf(http.StatusForbidden, "the console blocks proxy subresources, because they could return untrusted content from a pod: use kubectl port-forward instead")
	}
	return nil
}

func isForPage(p string) bool {
	return strings.HasPrefix(p, "/holt/v1/console/") && p != PathLink || strings.HasPrefix(p, "/holt/v1/history/") ||
		p == "/holt/v1/plan" || p == "/holt/v1/diagnosis" || p == "/holt/v1/overview"
}

// isProxy reports whether the path segments address a proxy subresource. It checks the position of each segment, because a
// namespace or an object can also be named "proxy".
func isProxy(parts []string) bool {
	skip := func(n int) { parts = parts[min(n, len(parts)):] }
	next := func(word string) bool { return len(parts) > 0 && parts[0] == word }
	if next("apis") {
		skip(1) // the API group
	}
	skip(2)
	if next("watch") {
		skip(1)
	}
	if next("namespaces") {
		skip(2)
	}
	if next("proxy") { // the deprecated form, as in /api/v1/proxy/nodes/NAME
		return true
	}
	skip(2) // resource and name
	return slices.ContainsFunc(parts, func(part string) bool { return strings.EqualFold(part, "proxy") })
}
