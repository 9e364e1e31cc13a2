package ingress

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/sites/nginxconf"
	"github.com/holt-project/holt/internal/sites/routing"
)

// GuardedAnnotation marks the feed's copy of an Ingress that is protected by the server-snippet of another Ingress. A
// v0.2.0 agent would serve such an Ingress without that protection. Because the annotation's name contains the word
// "snippet", the agent returns 503 instead.
const GuardedAnnotation = "holt.dev/guarded-by-server-snippet"

// serverSnippet applies to all paths that its namespace has on its Ingress's hosts.
type serverSnippet struct {
	text      string
	block     *routing.Snippet
	locations []path
}

// guards reports whether the snippet, which may be nil, can keep a request from its backend.
func (s *serverSnippet) guards() bool { return s != nil && len(s.block.Steps)+len(s.locations) > 0 }

// readSnippets must run after the other annotations have been read, because it adds to their results.
func (s *site) readSnippets() {
	s.readAuthSnippet()
	s.server = s.readServerSnippet()
	if s.server != nil {
		s.template.Snippets = append(s.template.Snippets, s.server.block)
	}
	const name = "configuration-snippet"
	r := s.newReader()
	own := r.block(r.parse(s.notes.text(name)), "")
	if !s.accept(name, r) {
		return
	}
	if s.passthrough && (len(own.Steps) > 0 || s.server.guards()) {
		s.notes.closeRoutes("ssl-passthrough", "it would bypass the snippets, so move their logic into the backend")
	}
	own.RequestHeaders = slices.Concat(s.edits.RequestHeaders, own.RequestHeaders)
	own.Rewrites = slices.Concat(own.Rewrites, s.edits.Rewrites)
	if len(own.Steps)+len(own.InputHeaders)+len(own.RequestHeaders)+len(own.ResponseHeaders)+len(own.Rewrites) > 0 {
		s.template.Snippets = append(s.template.Snippets, own)
	}
}

func (s *site) newReader() *snippetReader {
	return &snippetReader{groups: s.notes.groups, grpc: s.backend.HTTP2}
}

// accept reports whether a snippet was read without errors. If not, it closes the routes, because the part that Holt does
// not understand may restrict access.
func (s *site) accept(annotation string, r *snippetReader) bool {
	if r.err != nil {
		s.notes.closeRoutes(annotation, r.err.Error()+"; a snippet may only set and clear headers, or return a fixed response")
	}
	return r.err == nil
}

func (s *site) readAuthSnippet() {
	const name = "auth-snippet"
	r := &snippetReader{groups: s.notes.groups}
	block := new(routing.Snippet)
	for _, d := range r.parse(s.notes.text(name)) {
		if d.Block != nil || !r.editRequests(block, d) {
			r.unknown(d)
		}
	}
	edits := slices.Concat(block.InputHeaders, block.RequestHeaders)
	switch auth := s.template.ExternalAuth; {
	case !s.accept(name, r):
	case auth != nil:
		auth.Edits = append(auth.Edits, edits...)
	case edits != nil:
		s.notes.closeRoutes(name, "set auth-url to the server that should receive these headers")
	}
}

func (s *site) readServerSnippet() *serverSnippet {
	const name = "server-snippet"
	server := &serverSnippet{text: s.notes.text(name)}
	r := s.newReader()
	if server.text == "" {
		return nil
	}
	var others, locations []nginxconf.Directive
	for _, d := range r.parse(server.text) {
		if d.Name == "location" && d.Block != nil {
			locations = append(locations, d)
		} else {
			others = append(others, d)
		}
	}
	server.block = r.block(others, "")
	for _, d := range locations {
		server.locations = append(server.locations, s.location(r, d, server.block))
	}
	if !s.accept(name, r) {
		s.serverRejected = true
		return nil
	}
	return server
}

// location translates a location that answers all its requests itself.
func (s *site) location(r *snippetReader, d nginxconf.Directive, server *routing.Snippet) path {
	modifier, text := d.Location()
	m := routing.Match{PathType: routing.PathStringPrefix, Path: strings.ReplaceAll(text, "%", "%25")}
	if pattern, ok := d.Pattern(); ok {
		m = routing.Match{PathType: routing.PathRegex, Path: pattern}
	} else if !strings.HasPrefix(text, "/") {
		r.unknown(d)
	} else if modifier == "=" {
		m.PathType = routing.PathExact
	}
	denies := func(d nginxconf.Directive) bool {
		return d.Name == "deny" && d.Block == nil && slices.Equal(d.Args, []string{"all"})
	}
	_, extension, _ := strings.Cut(text, ".")
	contentType := map[string]string{"txt": "text/plain", "json": "application/json", "xml": "text/xml"}[extension]
	block := r.block(slices.DeleteFunc(slices.Clone(d.Block), denies), contentType)
	if slices.ContainsFunc(d.Block, denies) { // nginx checks access after it has run return
		block.Steps = append(block.Steps, routing.Step{Answer: &routing.Answer{Status: http.StatusForbidden}})
	}
	if !slices.ContainsFunc(block.Steps, func(step routing.Step) bool { return step.If == nil }) {
		r.fail(`the location %.80s has neither a "return" nor a "deny all" directive`, text)
	}
	return path{text: text, site: s, location: true, beatsRegex: modifier == "^~",
		rule: &routing.Rule{Source: s.template.Source, Match: m, Status: http.StatusNotFound, Snippets: []*routing.Snippet{server, block}}}
}

// serverSnippets holds each namespace's first server-snippet of a host.
type serverSnippets map[string]*site

func (m *mergedHost) serverSnippets(host string) (first serverSnippets, locations []path) {
	fallback := fallbackOf(host, m.sites)
	for _, s := range m.sites {
		servesHost := s.routes(host) || s == fallback
		if s.server == nil || s.canary != nil || !servesHost {
			continue
		}
		if first == nil {
			first = serverSnippets{}
		}
		if other := first[s.ingress.Namespace]; other == nil || other.server.text != s.server.text {
			first[s.ingress.Namespace] = cmp.Or(other, s)
			locations = append(locations, s.server.locations...)
		}
	}
	return first, locations
}

// checkRejectedSnippets warns the Ingresses that a server-snippet would have protected, if Holt could apply it. They stay open,
// because one Ingress's mistake should not take the whole host down.
func (m *mergedHost) checkRejectedSnippets(host string) {
	rejected := map[string]*site{} // by namespace
	for _, s := range m.sites {
		if s.routes(host) && s.serverRejected {
			rejected[s.ingress.Namespace] = cmp.Or(rejected[s.ingress.Namespace], s)
		}
	}
	for _, s := range m.sites {
		owner := rejected[s.ingress.Namespace]
		if !s.routes(host) || owner == nil || s.notes.closed {
			continue
		}
		m.problem(s, Problem{
			Reason: AnnotationIgnored,
			Cause:  fmt.Sprintf("%s is served without the server-snippet of the Ingress %s, which may restrict access", host, owner.ingress.Name),
			Next:   "rewrite that snippet with the directives that Holt supports",
		})
	}
}

// apply returns a site's rule with the server-snippet that its namespace has on the host.
func (first serverSnippets) apply(s *site, rule *routing.Rule) *routing.Rule {
	owner := first[s.ingress.Namespace]
	if owner == nil {
		return rule
	}
	startsWithOwnSnippet := len(rule.Snippets) > 0 && s.server != nil && rule.Snippets[0] == s.server.block
	if startsWithOwnSnippet && s.server.text == owner.server.text {
		return rule
	}
	rule = new(*rule)
	rule.Snippets = slices.Concat([]*routing.Snippet{owner.server.block}, rule.Snippets)
	return rule
}

// Guarded returns the Ingresses that need the GuardedAnnotation.
func Guarded(all []*networkingv1.Ingress) map[*networkingv1.Ingress]bool {
	hostsOf := func(in *networkingv1.Ingress) []string {
		if in.Spec.DefaultBackend != nil || routedHosts(in)[""] {
			return append(Hosts(in), "")
		}
		return Hosts(in)
	}
	hosts := map[[2]string]bool{}
	guarded := map[*networkingv1.Ingress]bool{}
	for _, in := range all {
		if in.Annotations[nginxPrefix+"server-snippet"] == "" {
			continue
		}
		s := &site{ingress: in, notes: newAnnotations(in)}
		if s.readServerSnippet().guards() {
			for _, host := range hostsOf(in) {
				hosts[[2]string{in.Namespace, host}] = true
			}
		}
	}
	for _, in := range all {
		if len(hosts) > 0 && slices.ContainsFunc(hostsOf(in), func(host string) bool { return hosts[[2]string{in.Namespace, host}] }) {
			guarded[in] = true
		}
	}
	return guarded
}
