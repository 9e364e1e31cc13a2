package httpproxy

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/sites/routing"
)

// maxUnqueuedMatching is how much regular expression work a request may do before it must wait for its namespace's turn.
// Work is measured as the size of each expression times the length of its input.
const maxUnqueuedMatching = 1 << 20

const tooManyMatches = "Too many requests are waiting to be matched against the site's regular expressions. Try again."

type matcher struct {
	never                   bool // a regular expression is invalid
	pathType                routing.PathType
	path, method            string
	regex, except           *regexp.Regexp
	headers, query, cookies []valueMatcher
	size                    int // of all regular expressions
}

type valueMatcher struct {
	name, value string
	regex       *regexp.Regexp
}

// compileMatch compiles a rule's conditions. If a regular expression is invalid, the matcher matches no request.
func compileMatch(spec *routing.Match) matcher {
	m := matcher{pathType: spec.PathType, path: spec.Path, method: spec.Method}
	regex := func(isRegex bool, text string) *regexp.Regexp {
		if !isRegex {
			return nil
		}
		// An encoded line break must not take a path out of a rule that ends with ".*".
		re, err := regexp.Compile("(?s)" + text)
		if err != nil {
			m.never = true
		}
		m.size += limits.PatternSize(text)
		return re
	}
	values := func(specs []routing.ValueMatch) (out []valueMatcher) {
		for _, v := range specs {
			out = append(out, valueMatcher{v.Name, v.Value, regex(v.Regex, v.Value)})
		}
		return out
	}
	m.regex = regex(spec.PathType == routing.PathRegex, spec.Path)
	m.except = regex(spec.Except != "", spec.Except)
	m.headers = values(spec.Headers)
	m.query = values(spec.Query)
	m.cookies = values(spec.Cookies)
	for i := range m.headers {
		m.headers[i].name = http.CanonicalHeaderKey(m.headers[i].name)
	}
	// A path with an invalid escape is compared as it was written.
	if decoded, err := url.PathUnescape(m.path); err == nil {
		m.path = decoded
	}
	if m.pathType == routing.PathPrefix {
		m.path = strings.TrimRight(m.path, "/")
	}
	return m
}

// matchesInTurn reports whether the request matches a rule. Expensive matches wait for the namespace's turn, and it returns
// an error if that wait fails.
func (r *request) matchesInTurn(candidate *rule) (bool, error) {
	m := &candidate.matcher
	if m.size > 0 {
		r.matching += m.size * m.inputLength(r)
		if r.matching > maxUnqueuedMatching {
			var matches bool
			err := candidate.share.matching.run(r.ctx, func() { matches = m.matches(r) })
			return matches, err
		}
	}
	return m.matches(r), nil
}

// inputLength returns the length of all that the matcher reads.
func (m *matcher) inputLength(r *request) int {
	n := len(r.path.decoded)
	for _, v := range m.headers {
		for _, value := range r.in.Header[v.name] {
			n += len(value) + len(",")
		}
	}
	if len(m.query) > 0 {
		n += len(r.query)
	}
	return n
}

func (m *matcher) matches(r *request) bool {
	if m.never || !m.matchesPath(r.path.decoded) || (m.method != "" && m.method != r.in.Method) {
		return false
	}
	for _, v := range m.headers {
		values := r.in.Header[v.name]
		if v.name == "Host" {
			values = []string{r.in.Host}
		}
		if len(values) == 0 || !v.matches(strings.Join(values, ",")) {
			return false
		}
	}
	for _, v := range m.query {
		if r.parameters == nil {
			r.parameters = r.in.URL.Query()
		}
		if values := r.parameters[v.name]; len(values) == 0 || !v.matches(values[0]) {
			return false
		}
	}
	for _, v := range m.cookies {
		if c, err := r.in.Cookie(v.name); err != nil || !v.matches(c.Value) {
			return false
		}
	}
	return true
}

func (m *matcher) matchesPath(path string) bool {
	switch m.pathType {
	case routing.PathExact:
		return path == m.path
	case routing.PathRegex:
		return m.regex.MatchString(path) && (m.except == nil || !m.except.MatchString(path))
	case routing.PathLoosePrefix:
		return hasLoosePrefix(path, m.path)
	}
	rest, ok := strings.CutPrefix(path, m.path)
	return ok && (m.pathType == routing.PathStringPrefix || rest == "" || rest[0] == '/')
}

// hasLoosePrefix ignores the case of ASCII letters, and lets a dot in the prefix match any byte.
func hasLoosePrefix(path, prefix string) bool {
	if len(path) < len(prefix) {
		return false
	}
	for i := range len(prefix) {
		if prefix[i] != '.' && lowerASCII(prefix[i]) != lowerASCII(path[i]) {
			return false
		}
	}
	return true
}

func lowerASCII(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c - 'A' + 'a'
	}
	return c
}

func (v valueMatcher) matches(value string) bool {
	if v.regex != nil {
		return v.regex.MatchString(value)
	}
	return value == v.value
}
