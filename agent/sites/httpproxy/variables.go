package httpproxy

import (
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/sites/routing"
)

const (
	// maxExpansion bounds the values of the variables in one URL, and in all other templates of one request together.
	maxExpansion = 4 * httpserver.MaxHeaderBytes
	// minValue is the minimum that each value counts against maxExpansion, because looking up even a short value may scan
	// all headers.
	minValue = 1 << 10
)

// groups is the result of a regular expression. The zero value has only empty numbered groups.
type groups struct {
	regex *regexp.Regexp
	index []int
	input requestPath // without escaped, it is any text
}

// groups returns the groups of a regular expression, which may be nil.
func (p requestPath) groups(regex *regexp.Regexp) groups {
	if regex == nil {
		return groups{}
	}
	return groups{regex, regex.FindStringSubmatchIndex(p.decoded), p}
}

// get returns a numbered or named group, as the expression saw it and as the client spelled it.
func (g groups) get(name string) (decoded, escaped string, ok bool) {
	n := -1
	if len(name) == 1 && '1' <= name[0] && name[0] <= '9' {
		n = int(name[0] - '0')
	} else if g.regex != nil {
		n = g.regex.SubexpIndex(name)
	}
	if n < 0 || 2*n >= len(g.index) || g.index[2*n] < 0 {
		return "", "", n >= 0
	}
	from := g.index[2*n]
	to := g.index[2*n+1]
	decoded = g.input.decoded[from:to]
	if g.input.escaped == "" {
		return decoded, decoded, true
	}
	return decoded, g.input.escaped[g.input.offset(from):g.input.offset(to)], true
}

// expandWithin expands the variables of a template. Once their values exceed room, the remaining ones expand to nothing.
func expandWithin(template string, room int, variable func(string) string) string {
	return os.Expand(template, func(name string) string {
		if room < 0 {
			return ""
		}
		value := variable(name)
		room -= max(len(value), minValue)
		return value
	})
}

// expand replaces the variables of a URL. All values keep their escapes, and cannot turn a path into a host.
func expand(r *request, template routing.Template) string {
	text := expandWithin(string(template), maxExpansion, r.urlVariable)
	if strings.HasPrefix(text, "/") && !strings.HasPrefix(string(template), "//") {
		return "/" + strings.TrimLeft(text, `/\`)
	}
	return text
}

// expandText replaces the variables of a header or a body.
func (r *request) expandText(template routing.Template) string {
	return expandWithin(string(template), maxExpansion-r.expanded, func(name string) string {
		value, _ := r.variable(name)
		r.expanded += max(len(value), minValue)
		return value
	})
}

func (r *request) urlVariable(name string) string {
	value, fitsURL := r.variable(name)
	if !fitsURL {
		return url.QueryEscape(value)
	}
	return value
}

// variable returns a value that is valid in a header. It reports whether the value can stand in a URL as it is.
func (r *request) variable(name string) (value string, fitsURL bool) {
	spec := r.route.rule.spec
	switch name {
	case "scheme", "pass_access_scheme":
		return r.origin.scheme, true
	case "host", "server_name":
		return r.host, true
	case "http_host", "best_http_host":
		return r.in.Host, true
	case "server_port", "pass_port":
		return strconv.Itoa(int(r.origin.port)), true
	case "request_uri":
		return r.target(), true
	case "escaped_request_uri":
		return url.QueryEscape(r.target()), true
	case "uri":
		return r.path.escaped, true
	case "args", "query_string":
		return r.in.URL.RawQuery, true
	case "is_args":
		return r.query[:min(len(r.query), 1)], true
	case "request_method":
		return r.in.Method, false
	case "req_id", "request_id":
		return r.id, false
	case "remote_addr", "binary_remote_addr":
		return r.origin.text, true
	case "proxy_add_x_forwarded_for":
		return r.forwardedFor(), false
	case "remote_user":
		return escapePath(r.user), false
	case "namespace":
		return spec.Source.Namespace, true
	case "ingress_name":
		return spec.Source.Name, true
	case "service_name", "service_port":
		if len(spec.Backends) == 0 {
			return "", true
		} else if name == "service_name" {
			return spec.Backends[0].Endpoints.Service, true
		}
		return spec.Backends[0].Endpoints.Port, true
	}
	if value, ok := r.group(name); ok {
		return value, true
	}
	return r.prefixedVariable(name)
}

// group prefers the groups of the last condition to those of the path.
func (r *request) group(name string) (value string, ok bool) {
	state := r.snippetState()
	if state.ofCondition.regex != nil {
		_, value, ok = state.ofCondition.get(name)
		if ok {
			return value, true
		}
	}
	if state.ofPath.regex == nil {
		state.ofPath = r.path.groups(r.route.rule.matcher.regex)
	}
	_, value, ok = state.ofPath.get(name)
	return value, ok
}

func (r *request) prefixedVariable(name string) (value string, fitsURL bool) {
	header := func(h http.Header, name string) string {
		return strings.Join(h.Values(strings.ReplaceAll(name, "_", "-")), ", ")
	}
	find := func(pairs, separator, name string) string {
		for pair := range strings.SplitSeq(pairs, separator) {
			if key, value, _ := strings.Cut(strings.TrimSpace(pair), "="); strings.EqualFold(key, name) {
				return value
			}
		}
		return ""
	}
	if name, ok := strings.CutPrefix(name, routing.AuthHeaderPrefix); ok {
		return header(r.authHeader, name), false
	}
	switch prefix, rest, _ := strings.Cut(name, "_"); prefix {
	case "http":
		return header(r.in.Header, rest), false
	case "cookie":
		return find(strings.Join(r.in.Header["Cookie"], ";"), ";", rest), false
	case "arg":
		return find(r.in.URL.RawQuery, "&", rest), true
	}
	return "$" + name, true
}
