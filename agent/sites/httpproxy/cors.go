package httpproxy

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/sites/routing"
)

func isPreflight(in *http.Request) bool {
	return in.Method == http.MethodOptions && in.Header["Origin"] != nil && in.Header["Access-Control-Request-Method"] != nil
}

// answerPreflight responds to a CORS preflight request, and reports whether it did. addCORS adds the headers, as it does
// for every response.
func answerPreflight(r *request, spec *routing.CORS) bool {
	if spec == nil || !isPreflight(r.in) {
		return false
	}
	r.writeText(http.StatusNoContent, "")
	return true
}

// addCORS replaces the backend's CORS headers. Browsers ignore "*" in requests with credentials, so it is spelled out.
func addCORS(in *http.Request, spec *routing.CORS, h http.Header) {
	maps.DeleteFunc(h, func(name string, _ []string) bool {
		return strings.HasPrefix(name, "Access-Control-Allow-")
	})
	addVary(h, "Origin")
	origin := first(in.Header, "Origin")
	if origin == "" || !slices.ContainsFunc(spec.AllowOrigins, func(pattern string) bool { return originMatches(pattern, origin) }) {
		return
	}
	list := func(name string, values, all []string) {
		if slices.Contains(values, "*") {
			values = all
		}
		if len(values) > 0 {
			h.Set(name, strings.Join(values, ", "))
		}
	}
	list("Access-Control-Expose-Headers", spec.ExposeHeaders, slices.Sorted(maps.Keys(h)))
	h.Set("Access-Control-Allow-Origin", origin)
	if spec.AllowCredentials {
		h.Set("Access-Control-Allow-Credentials", "true")
	}
	if isPreflight(in) {
		list("Access-Control-Allow-Methods", spec.AllowMethods, in.Header["Access-Control-Request-Method"])
		list("Access-Control-Allow-Headers", spec.AllowHeaders, in.Header["Access-Control-Request-Headers"])
		if spec.MaxAge > 0 {
			h.Set("Access-Control-Max-Age", strconv.Itoa(int(spec.MaxAge.Seconds())))
		}
	}
}

func originMatches(pattern, origin string) bool {
	if pattern == "*" {
		return true
	}
	pattern = canonicalOrigin(pattern)
	origin = canonicalOrigin(origin)
	before, after, wildcard := strings.Cut(pattern, "*")
	if !wildcard {
		return pattern == origin
	}
	rest, starts := strings.CutPrefix(origin, before)
	labels, ends := strings.CutSuffix(rest, after)
	name, valid := parseHost(labels)
	return starts && ends && valid && name == labels && name != ""
}

func canonicalOrigin(origin string) string {
	origin = strings.ToLower(origin)
	if strings.HasPrefix(origin, "https:") {
		return strings.TrimSuffix(origin, ":443")
	}
	return strings.TrimSuffix(origin, ":80")
}
