package ingress

import (
	"fmt"
	"strings"

	"github.com/holt-project/holt/internal/sites/routing"
)

// regexOperators are the special characters of a regular expression, apart from the dot, which is also common in plain paths.
const regexOperators = `\+*?()|[]{}^$`

// checkLiteralPaths warns about paths that look like regular expressions, on a host where only other Ingresses use them. In
// ingress-nginx one Ingress turns them on for the whole host, so a migrated Ingress may lack the annotation. Its requests would
// then reach a broader path, without its access rules.
func (m *mergedHost) checkLiteralPaths(host string, paths []path) {
	warned := map[*site]bool{}
	for _, p := range paths {
		isLiteral := !p.location && p.rule.Match.PathType != routing.PathRegex
		looksLikePattern := strings.ContainsAny(p.text, regexOperators)
		if !isLiteral || !looksLikePattern || warned[p.site] {
			continue
		}
		warned[p.site] = true
		m.problem(p.site, Problem{
			Reason: PathIsLiteral,
			Cause:  fmt.Sprintf("%s%s is matched as plain text, although other paths of the host are regular expressions", host, p.text),
			Next:   `if it is one too, give this Ingress the annotation use-regex: "true", and the path the type ImplementationSpecific`,
		})
	}
}
