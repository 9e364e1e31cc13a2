package httpproxy

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/routing"
)

// snippet is a routing.Snippet that is checked and ready for use.
type snippet struct {
	spec    *routing.Snippet
	steps   []step
	invalid error
}

type step struct {
	routing.Step
	regex *regexp.Regexp
	size  int // of regex
	then  *snippet
}

// snippetState is what a request remembers for snippets and groups. Most requests have no such state.
type snippetState struct {
	entered             []*routing.Snippet // the outermost first
	ofCondition, ofPath groups
}

func (r *request) snippetState() *snippetState {
	if r.snippets == nil {
		r.snippets = new(snippetState)
	}
	return r.snippets
}

// compileSnippet always returns a snippet. If the spec is invalid, the snippet's invalid field has the first error.
func compileSnippet(spec *routing.Snippet) *snippet {
	var c ruleCompiler
	s := &snippet{spec: spec}
	c.edits(spec.InputHeaders)
	c.edits(spec.RequestHeaders)
	c.edits(spec.ResponseHeaders)
	for _, rewrite := range spec.Rewrites {
		c.values(string(rewrite.To))
	}
	for _, stepSpec := range spec.Steps {
		next := step{Step: stepSpec}
		if test := next.If; test != nil && test.OneOf == nil {
			var err error
			next.regex, err = regexp.Compile("(?s)" + test.Pattern)
			next.size = limits.PatternSize(test.Pattern)
			c.require(err == nil, "regular expression", test.Pattern)
		}
		if a := next.Answer; a != nil {
			c.require(a.Status >= 200 && a.Status <= 599, "status", a.Status)
			c.values(string(a.Location), a.ContentType)
		}
		if next.Then != nil {
			next.then = compileSnippet(next.Then)
			c.require(next.then.invalid == nil, "block", next.then.invalid)
		}
		s.steps = append(s.steps, next)
	}
	s.invalid = c.err
	return s
}

func (c *ruleCompiler) edits(edits []routing.HeaderEdit) {
	for _, e := range edits {
		c.names(e.Name)
		c.values(string(e.Value))
	}
}

// runSnippets runs the steps of the snippets, and reports whether one of them has sent a response.
func runSnippets(r *request, snippets []*snippet) bool {
	return slices.ContainsFunc(snippets, func(s *snippet) bool { return s.run(r) })
}

func (s *snippet) run(r *request) (answered bool) {
	state := r.snippetState()
	state.entered = append(state.entered, s.spec)
	depth := len(state.entered)
	for i := range s.steps {
		step := &s.steps[i]
		holds, err := step.holds(r)
		switch {
		case err != nil:
			r.rejectAs(nodestats.Overloaded, http.StatusServiceUnavailable, tooManyMatches)
			return true
		case !holds:
		case step.Answer != nil:
			r.writeAnswer(step.Answer)
			return true
		case step.then != nil:
			state.entered = state.entered[:depth]
			if step.then.run(r) {
				return true
			}
		}
	}
	return false
}

// holds evaluates the step's condition. It returns an error if an expensive match could not get the namespace's turn. The
// condition's value is then meaningless.
func (s *step) holds(r *request) (holds bool, err error) {
	if s.If == nil {
		return true, nil
	}
	input := r.path
	if s.If.Variable != "uri" {
		input = requestPath{}
		input.decoded, _ = r.variable(s.If.Variable) // the second result only says whether the value fits in a URL
	}
	if s.regex == nil {
		return slices.Contains(s.If.OneOf, input.decoded) != s.If.Not, nil
	}
	var found groups
	r.matching += s.size * len(input.decoded)
	if r.matching > maxUnqueuedMatching {
		err = r.route.rule.share.matching.run(r.ctx, func() { found = input.groups(s.regex) })
	} else {
		found = input.groups(s.regex)
	}
	if found.index != nil {
		r.snippets.ofCondition = found
	}
	return (found.index != nil) != s.If.Not, err
}

func (r *request) writeAnswer(a *routing.Answer) {
	switch {
	case a.Status == routing.StatusNoAnswer:
		r.status = a.Status // nothing is written, so the connection or the stream is aborted
	case a.Location != "":
		location := expand(r, a.Location)
		if query := r.in.URL.RawQuery; a.KeepQuery && query != "" {
			location = withParameters(location, query)
		}
		r.ownHeader().Set("Location", location)
		r.writeText(a.Status, "")
	case a.Body == "" && a.Status >= 400:
		r.reject(a.Status, "")
	default:
		body := r.expandText(a.Body)
		h := r.ownHeader()
		h.Set("Content-Type", a.ContentType)
		r.status = a.Status
		r.editResponseHeaders(h)
		h.Set("Content-Length", strconv.Itoa(len(body)))
		r.w.WriteHead(a.Status, h)
		io.WriteString(r, body)
		r.w.End(nil)
	}
}

func withParameters(url, parameters string) string {
	if strings.Contains(url, "?") {
		return url + "&" + parameters
	}
	return url + "?" + parameters
}

func beforeAuth(s *routing.Snippet) []routing.HeaderEdit { return s.InputHeaders }
func afterAuth(s *routing.Snippet) []routing.HeaderEdit  { return s.RequestHeaders }

// editRequest applies the header edits of the entered blocks. It returns false if it has rejected the request.
func editRequest(r *request, edits func(*routing.Snippet) []routing.HeaderEdit) bool {
	for _, s := range r.snippets.entered {
		if !r.out.edit(r, edits(s)) {
			r.reject(http.StatusBadRequest, "The route's header changes produced an invalid header.")
			return false
		}
	}
	return true
}

// edit applies header edits, and reports whether the results are complete and valid.
func (o *outbound) edit(r *request, edits []routing.HeaderEdit) bool {
	for _, e := range edits {
		name := http.CanonicalHeaderKey(e.Name)
		value := strings.TrimSpace(r.expandText(e.Value))
		switch {
		case r.expanded > maxExpansion, !httpguts.ValidHeaderFieldValue(value), name == "Host" && !httpguts.ValidHostHeader(value):
			return false
		case isFramingHeader(name), name == "Host" && value == "":
		case name == "Host":
			o.host = value
		case value == "":
			o.remove(name)
		default:
			o.set(name, value)
		}
	}
	return true
}

// editAnswer applies the edits of the entered blocks to a response with the status r.status.
func editAnswer(r *request, h http.Header) {
	var appending []routing.HeaderEdit
	for _, s := range r.snippets.entered {
		for _, e := range s.ResponseHeaders {
			if e.Append {
				appending = s.ResponseHeaders
			} else {
				applyEdit(r, h, e)
			}
		}
	}
	for _, e := range appending {
		if e.Append {
			applyEdit(r, h, e)
		}
	}
}

func applyEdit(r *request, h http.Header, e routing.HeaderEdit) {
	name := http.CanonicalHeaderKey(e.Name)
	if isFramingHeader(name) || (e.Statuses != nil && !slices.Contains(e.Statuses, r.status)) {
		return
	}
	if prefix, wildcard := strings.CutSuffix(name, "*"); wildcard {
		for name := range h {
			if strings.HasPrefix(name, prefix) && !isFramingHeader(name) {
				h[name] = nil
			}
		}
		return
	}
	value := r.expandText(e.Value)
	if !e.Append || (name == "Content-Type" && value != "") { // clients take the last of two types
		h[name] = nil
	}
	if value != "" {
		h[name] = append(h[name], value)
	}
}
