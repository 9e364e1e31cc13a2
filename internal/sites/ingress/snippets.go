package ingress

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/sites/nginxconf"
	"github.com/holt-project/holt/internal/sites/routing"
)

// guardedAnnotation is on some Ingresses in the feed of a server of v0.4.0. It means nothing here, but must stay known, because
// an unknown annotation with the word "snippet" closes its Ingress.
const guardedAnnotation = "holt.dev/guarded-by-server-snippet"

// serverSnippet applies to all paths that its namespace has on its Ingress's hosts.
type serverSnippet struct {
	text      string
	block     *routing.Snippet
	locations []path
	// closedLocations have directives that Holt cannot apply. If there are any, the snippet's locations appear only in guards,
	// and not as routes, so that a mistake closes no path of another namespace.
	closedLocations []path
}

// guards reports whether the snippet, which may be nil, can keep a request from its backend.
func (s *serverSnippet) guards() bool {
	return s != nil && len(s.block.Steps)+len(s.locations)+len(s.closedLocations) > 0
}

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
	var locationErr error // the first one
	for _, d := range locations {
		m := locationMatch(r, d)
		if r.err != nil {
			break
		}
		p := s.location(r, d, m, server.block)
		if r.err == nil {
			server.locations = append(server.locations, p)
			continue
		}
		p.rule = s.closed(m)
		server.closedLocations = append(server.closedLocations, p)
		if locationErr == nil {
			locationErr = r.err
		}
		r.err = nil
	}
	if !s.accept(name, r) { // the error is outside any location, so the snippet may cover every path
		s.closesHost = name
		return nil
	}
	r.err = locationErr
	s.accept(name, r)
	return server
}

// locationMatch returns the requests that a location covers. If it is not supported, it records that in r.
func locationMatch(r *snippetReader, d nginxconf.Directive) routing.Match {
	if pattern, ok := d.Pattern(); ok {
		return routing.Match{PathType: routing.PathRegex, Path: pattern}
	}
	modifier, text := d.Location()
	if !strings.HasPrefix(text, "/") {
		r.unknown(d)
	}
	if modifier == "=" {
		return routing.Match{PathType: routing.PathExact, Path: literalPath(text)}
	}
	return routing.Match{PathType: routing.PathStringPrefix, Path: literalPath(text)}
}

// location translates a location that answers all its requests itself.
func (s *site) location(r *snippetReader, d nginxconf.Directive, m routing.Match, server *routing.Snippet) path {
	modifier, text := d.Location()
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
			if len(s.server.closedLocations) == 0 {
				locations = append(locations, s.server.locations...)
			}
		}
	}
	return first, locations
}

// withServerSnippet returns a rule of the site s with the server-snippet of owner, which may be nil.
func withServerSnippet(rule *routing.Rule, s, owner *site) *routing.Rule {
	if owner == nil || slices.Contains(rule.Snippets, owner.server.block) {
		return rule
	}
	hasOwnSnippet := s.server != nil && slices.Contains(rule.Snippets, s.server.block)
	if hasOwnSnippet && s.server.text == owner.server.text {
		return rule
	}
	rule = new(*rule)
	rule.Snippets = slices.Concat([]*routing.Snippet{owner.server.block}, rule.Snippets)
	return rule
}
