package gateway

import (
	"cmp"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"

	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/routing"
)

// matchesOf converts the matches of a rule. A rule without matches accepts every request.
func matchesOf(in []v1.HTTPRouteMatch) ([]routing.Match, error) {
	if len(in) == 0 {
		return []routing.Match{{Path: "/"}}, nil
	}
	out := make([]routing.Match, len(in))
	for i, spec := range in {
		m, err := pathMatch(ptr.Deref(spec.Path, v1.HTTPPathMatch{}))
		if err != nil {
			return nil, err
		}
		m.Method = text(spec.Method)
		for _, h := range spec.Headers {
			if err := addValue(&m.Headers, text(h.Type), strings.ToLower(string(h.Name)), h.Value); err != nil {
				return nil, err
			}
		}
		for _, q := range spec.QueryParams {
			if err := addValue(&m.Query, text(q.Type), string(q.Name), q.Value); err != nil {
				return nil, err
			}
		}
		out[i] = m
	}
	return out, nil
}

// pathMatch converts a path match. After an error, the result must not be used.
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
// an unusable match, so the caller must discard it.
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
		err = fmt.Errorf("the match type %s is not supported", kind)
	}
	*list = append(*list, m)
	return err
}

const (
	openAnchor  = "^(?:"
	closeAnchor = ")$"
)

// anchored makes a pattern match whole values.
func anchored(pattern string) (string, error) {
	// Check the pattern by itself first, because one such as "a)|(b" becomes valid once it is wrapped.
	if _, err := syntax.Parse(pattern, syntax.Perl); err != nil {
		return "", err
	}
	whole := openAnchor + pattern + closeAnchor
	if _, err := syntax.Parse(whole, syntax.Perl); err != nil {
		return "", err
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
