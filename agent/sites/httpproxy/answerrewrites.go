package httpproxy

import (
	"net/http"
	"strings"

	"github.com/holt-project/holt/internal/sites/routing"
)

// answerRewrite is a routing.AnswerRewrite whose variables have been expanded.
type answerRewrite struct {
	part     routing.AnswerPart
	from, to string
}

type answerRewrites []answerRewrite

// rewriteAnswer changes the redirects and cookies of a backend, as nginx's proxy_redirect and proxy_cookie_* do.
func rewriteAnswer(r *request, h http.Header) {
	var rewrites answerRewrites
	for _, s := range r.snippets.entered {
		for _, spec := range s.Rewrites {
			rewrites = append(rewrites, answerRewrite{spec.Part, r.expandText(spec.From), r.expandText(spec.To)})
		}
	}
	if rewrites == nil {
		return
	}
	for i, target := range h["Location"] {
		h["Location"][i] = rewrites.apply(r, routing.RedirectTarget, target)
	}
	for i, refresh := range h["Refresh"] {
		if delay, target, ok := strings.Cut(refresh, "url="); ok {
			h["Refresh"][i] = delay + "url=" + rewrites.apply(r, routing.RedirectTarget, target)
		}
	}
	for i, cookie := range h["Set-Cookie"] {
		attributes := strings.Split(cookie, ";")
		for j := 1; j < len(attributes); j++ {
			switch name, value, _ := strings.Cut(attributes[j], "="); strings.ToLower(strings.TrimSpace(name)) {
			case "path":
				attributes[j] = name + "=" + rewrites.apply(r, routing.CookiePath, strings.TrimSpace(value))
			case "domain":
				attributes[j] = name + "=" + rewrites.apply(r, routing.CookieDomain, strings.TrimSpace(value))
			}
		}
		h["Set-Cookie"][i] = strings.Join(attributes, ";")
	}
}

func (all answerRewrites) apply(r *request, part routing.AnswerPart, value string) string {
	for _, rewrite := range all {
		rest, matches := strings.CutPrefix(value, rewrite.from)
		if part == routing.CookieDomain {
			domain := strings.TrimPrefix(value, ".")
			rest = ""
			matches = strings.EqualFold(domain, strings.TrimPrefix(rewrite.from, "."))
			rewrite.to = value[:len(value)-len(domain)] + strings.TrimPrefix(rewrite.to, ".")
		}
		if rewrite.part == part && matches && r.expanded <= maxExpansion {
			r.expanded += len(rewrite.to) // a response may have thousands of cookies
			return rewrite.to + rest
		}
	}
	return value
}
