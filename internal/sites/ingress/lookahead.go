package ingress

import (
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/holt-project/holt/internal/sites/routing"
)

// anchor begins every path that is matched as a regular expression.
const anchor = "(?i)^(?:"

// PlainPath returns a route's path for people to read, without what regexMatch has put around it.
func PlainPath(path string) string {
	if inner, isAnchored := strings.CutPrefix(path, anchor); isAnchored {
		return strings.TrimSuffix(inner, ")")
	}
	return path
}

// regexMatch puts a path between the texts that anchor it. RE2 has no lookahead, so a (?!...) that follows literal text is moved
// into Match.Except. Any other lookahead is an error.
func regexMatch(opening, text, closing string) (routing.Match, error) {
	m := routing.Match{PathType: routing.PathRegex, Path: opening + text + closing}
	// A lookahead makes this fail. If the code below cannot move it, this original error is returned.
	_, err := regexp.Compile(m.Path)
	before, rest, found := strings.Cut(text, "(?!")
	if err == nil || !found {
		return m, err
	}
	end := indexOutsideGroups(rest, ')')
	if end < 0 {
		return m, err
	}
	const marker = "holt_lookahead"
	marked, markedErr := syntax.Parse(before+"(?P<"+marker+">)"+rest[end+1:], syntax.Perl)
	if markedErr != nil || strings.Contains(text, marker) {
		return m, err
	}
	var prefix []rune
	if reached, _ := literalsBefore(marked, marker, &prefix); !reached {
		return m, err
	}
	// Groups inside the lookahead never capture anything, but empty groups take their place so that later groups keep their
	// numbers.
	ahead, aheadErr := regexp.Compile(rest[:end])
	if aheadErr != nil {
		return m, err
	}
	m.Path = opening + before + "(?:" + strings.Repeat("()", ahead.NumSubexp()) + ")" + rest[end+1:] + closing
	m.Except = "(?i)^" + regexp.QuoteMeta(string(prefix)) + "(?:" + rest[:end] + ")"
	return m, nil
}

// indexOutsideGroups returns the index of the first such operator that is outside all groups and classes of the text, or -1.
func indexOutsideGroups(text string, operator byte) int {
	depth := 0
	inClass := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '[' || c == ']':
			inClass = c == '['
		case inClass:
		case c == '(':
			depth++
		case c == operator && depth == 0:
			return i
		case c == ')':
			depth--
		}
	}
	return -1
}

// literalsBefore collects the text before a named group. It stops at that group, or at anything but plain text.
func literalsBefore(re *syntax.Regexp, group string, text *[]rune) (reached, plain bool) {
	switch {
	case re.Op == syntax.OpCapture && re.Name == group:
		return true, true
	case re.Op == syntax.OpLiteral:
		*text = append(*text, re.Rune...)
		return false, true
	case re.Op == syntax.OpConcat, re.Op == syntax.OpCapture:
		for _, part := range re.Sub {
			reached, plain = literalsBefore(part, group, text)
			if reached || !plain {
				break
			}
		}
		return reached, plain
	}
	return false, re.Op == syntax.OpBeginText
}
