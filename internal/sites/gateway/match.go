package gateway

import (
	"cmp"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"

	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

// matchesOf converts the matches of a rule. A rule without matches accepts every request. If a match is invalid, matchesOf returns
// the error together with wider matches, which include all requests that the rule may have been meant for.
func matchesOf(in []v1.HTTPRouteMatch) ([]routing.Match, error) {
	if len(in) == 0 {
		return []routing.Match{{Path: "/"}}, nil
	}
	var firstErr error
	note := func(err error) {
		if firstErr == nil {
			firstErr = err
		}
	}
	out := make([]routing.Match, len(in))
	for i, spec := range in {
		m, err := pathMatch(ptr.Deref(spec.Path, v1.HTTPPathMatch{}))
		note(err)
		m.Method = text(spec.Method)
		for _, h := range spec.Headers {
			note(addValue(&m.Headers, text(h.Type), strings.ToLower(string(h.Name)), h.Value))
		}
		for _, q := range spec.QueryParams {
			note(addValue(&m.Query, text(q.Type), string(q.Name), q.Value))
		}
		out[i] = m
	}
	return out, firstErr
}

// pathMatch converts a path match. After an error, the result is a wider match.
func pathMatch(in v1.HTTPPathMatch) (m routing.Match, err error) {
	kind := ptr.Deref(in.Type, v1.PathMatchPathPrefix)
	value := ptr.Deref(in.Value, "/")
	switch kind {
	case v1.PathMatchPathPrefix:
		m.Path = value
	case v1.PathMatchExact:
		m.PathType = routing.PathExact
		m.Path = value
	case v1.PathMatchRegularExpression:
		m.PathType = routing.PathRegex
		m.Path, err = anchored(value)
	default:
		err = fmt.Errorf("the match type %s is not supported", kind)
	}
	return m, err
}

// addValue adds a match of a header or parameter. Only the first match of a name counts. After an error, the list ends with
// a wider match.
func addValue(list *[]routing.ValueMatch, kind, name, value string) (err error) {
	if slices.ContainsFunc(*list, func(m routing.ValueMatch) bool { return m.Name == name }) {
		return nil
	}
	m := routing.ValueMatch{Name: name, Value: value}
	switch v1.HeaderMatchType(kind) {
	case "", v1.HeaderMatchExact:
	case v1.HeaderMatchRegularExpression:
		m.Regex = true
		m.Value, err = anchored(value)
	default:
		m = routing.ValueMatch{Name: name, Regex: true}
		err = fmt.Errorf("the match type %s is not supported", kind)
	}
	*list = append(*list, m)
	return err
}

const (
	openAnchor  = "^(?:"
	closeAnchor = ")$"
)

// anchored makes a pattern match whole values. For an invalid pattern, it returns the error and a pattern for all values that
// begin with the same literal text.
func anchored(pattern string) (string, error) {
	whole := openAnchor + pattern + closeAnchor
	// Check the pattern by itself too, because one such as "a)|(b" becomes valid once it is wrapped.
	for _, text := range []string{pattern, whole} {
		if _, err := syntax.Parse(text, syntax.Perl); err != nil {
			prefix := ingress.CommonPrefix(strings.TrimPrefix(pattern, "^"))
			return openAnchor + prefix + ".*" + closeAnchor, err
		}
	}
	return whole, nil
}

// byPrecedence orders rules as the specification does. A stable sort leaves ties to the older route and the earlier rule.
func byPrecedence(x, y *routing.Rule) int {
	a := &x.Match
	b := &y.Match
	return cmp.Or(
		pathRank(a)-pathRank(b),
		len(b.Path)-len(a.Path),
		min(len(b.Method), 1)-min(len(a.Method), 1), // a rule with a method comes first
		len(b.Headers)-len(a.Headers),
		len(b.Query)-len(a.Query),
	)
}

// pathRank puts patterns between exact paths and prefixes. A gRPC method of any service ranks below every named service.
func pathRank(m *routing.Match) int {
	switch {
	case m.PathType == routing.PathExact:
		return 0
	case m.Path == "/":
		return 4
	case m.PathType == routing.PathPrefix:
		return 2
	case strings.HasPrefix(m.Path, openAnchor+anyService):
		return 3
	}
	return 1
}
