package httpproxy

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/sites/routing"
)

// parseHost returns the name in a Host header: in lower case, and without port and final dot.
func parseHost(authority string) (name string, ok bool) {
	name = strings.ToLower(authority)
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, ']') {
		if _, err := strconv.ParseUint(name[i+1:], 10, 16); err != nil || i == 0 {
			return "", false
		}
		name = name[:i]
	}
	if strings.HasPrefix(name, "[") && strings.HasSuffix(name, "]") {
		addr, err := netip.ParseAddr(name[1 : len(name)-1])
		return name, err == nil && addr.Is6() && addr.Zone() == ""
	}
	previous := byte('.')
	for i := range len(name) {
		c := name[i]
		alphanumeric := ('a' <= c && c <= 'z') || ('0' <= c && c <= '9')
		allowed := alphanumeric || c == '-' || c == '_' || (c == '.' && previous != '.')
		// Check the original byte too, because ToLower maps some non-ASCII letters to ASCII.
		if !allowed || authority[i] >= 0x80 {
			return "", false
		}
		previous = c
	}
	return strings.TrimSuffix(name, "."), len(name) <= 254
}

// requestPath is a path without dot segments.
type requestPath struct {
	escaped string // for the backend: the client's own spelling
	decoded string // for matches: slashes are merged
}

// parsePath resolves dot segments. It rejects paths in which only some backends would see a dot segment.
func parsePath(escaped string) (requestPath, bool) {
	if !strings.HasPrefix(escaped, "/") || strings.Contains(escaped, "?") || !validTarget(escaped) {
		return requestPath{}, false
	}
	// An invalid escape leaves decoded empty, and the final return rejects the path.
	decoded, err := url.PathUnescape(escaped)
	if err == nil && hasDotSegment(decoded) {
		escaped = resolveDots(escaped)
		decoded, err = url.PathUnescape(escaped)
		if hasDotSegment(decoded) {
			return requestPath{}, false
		}
	}
	for strings.Contains(decoded, "//") {
		decoded = strings.ReplaceAll(decoded, "//", "/")
	}
	return requestPath{escaped, decoded}, err == nil && strings.IndexByte(decoded, 0) < 0
}

// validTarget reports whether text can stand in a request line.
func validTarget(text string) bool {
	for i := range len(text) {
		if c := text[i]; c <= ' ' || c == 0x7f || c == '#' {
			return false
		}
	}
	return true
}

// hasDotSegment reports whether a path has a "." or ".." segment. It also finds those that only some backends would see:
// after a backslash, as on Windows, or before a path parameter, as in Java.
func hasDotSegment(decoded string) bool {
	if !strings.Contains(decoded, "/.") && !strings.Contains(decoded, `\.`) {
		return false
	}
	for segment := range strings.FieldsFuncSeq(decoded, func(c rune) bool { return c == '/' || c == '\\' }) {
		segment, _, _ = strings.Cut(segment, ";")
		if segment == "." || segment == ".." {
			return true
		}
	}
	return false
}

// resolveDots follows RFC 3986, section 5.2.4.
func resolveDots(escaped string) string {
	var kept []string
	endsInDots := false
	for segment := range strings.SplitSeq(escaped[1:], "/") {
		plain := strings.ReplaceAll(strings.ToLower(segment), "%2e", ".")
		endsInDots = plain == "." || plain == ".."
		if !endsInDots {
			kept = append(kept, segment)
		} else if plain == ".." && len(kept) > 0 {
			kept = kept[:len(kept)-1]
		}
	}
	if endsInDots {
		kept = append(kept, "")
	}
	return "/" + strings.Join(kept, "/")
}

// offset translates a position in the decoded path to the position in the escaped path.
func (p requestPath) offset(decoded int) (at int) {
	slash := func() bool {
		rest := p.escaped[at:]
		return strings.HasPrefix(rest, "/") || strings.HasPrefix(rest, "%2F") || strings.HasPrefix(rest, "%2f")
	}
	for i := range decoded {
		for {
			if p.escaped[at] == '%' {
				at += 2
			}
			at++
			// One slash in the decoded path may stand for several merged slashes.
			if p.decoded[i] != '/' || !slash() {
				break
			}
		}
	}
	return at
}

// rewrite returns the new path with the query, which is empty or begins with "?". The path must match m. A rewrite fails
// if it forms a dot segment, as "/static../key" would with the prefix "/static".
func (p requestPath) rewrite(spec *routing.PathRewrite, m *matcher, query string, variable func(string) string) (target string, ok bool) {
	path := escapePath(spec.Value)
	switch spec.Type {
	case routing.ReplacePrefix:
		if m.regex == nil {
			rest := p.escaped[p.offset(len(m.path)):]
			if m.pathType == routing.PathPrefix || strings.HasPrefix(rest, "/") {
				path = strings.TrimSuffix(path, "/")
			}
			path += rest
		}
	case routing.ReplaceTemplate:
		value, dropsQuery := strings.CutSuffix(spec.Value, "?")
		if dropsQuery {
			query = ""
		}
		template, parameters, _ := strings.Cut(value, "?")
		found := p.groups(m.regex)
		path = expandWithin(escapePath(template), maxExpansion, func(name string) string {
			if _, escaped, ok := found.get(name); ok {
				return escaped
			}
			return escapePath(variable(name))
		})
		if parameters != "" {
			query = "?" + expandWithin(escapePath(parameters), maxExpansion, func(name string) string {
				if decoded, _, ok := found.get(name); ok {
					return url.QueryEscape(decoded)
				}
				return variable(name)
			}) + strings.Replace(query, "?", "&", 1)
		}
	}
	path = cmp.Or(path, "/")
	if path[0] != '/' {
		path = "/" + path
	}
	decoded, err := url.PathUnescape(path)
	return path + query, err == nil && !hasDotSegment(decoded) && validTarget(query) && len(path)+len(query) <= httpserver.MaxHeaderBytes
}

// escapePath escapes the bytes of a user's text that cannot stand in a path. Existing escapes stay.
func escapePath(text string) string {
	_, malformed := url.PathUnescape(text)
	out := make([]byte, 0, len(text))
	for _, c := range []byte(text) {
		if c <= ' ' || c >= 0x7f || c == '#' || c == '?' || (c == '%' && malformed != nil) {
			out = fmt.Appendf(out, "%%%02X", c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}
