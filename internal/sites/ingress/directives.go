package ingress

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/sites/nginxconf"
	"github.com/holt-project/holt/internal/sites/routing"
)

// The limits of one snippet, besides its length.
const (
	maxSteps       = 64 // conditions, answers and locations
	maxPatternSize = 10_000
)

var (
	// successStatuses are the statuses that add_header and expires apply to.
	successStatuses  = []int{200, 201, 204, 206, 301, 302, 303, 304, 307, 308}
	redirectStatuses = []int{301, 302, 303, 307, 308}
	// transportHeaders are written by the proxy, which also passes WebSockets through without any configuration.
	transportHeaders = []string{"connection", "upgrade", "content-length", "transfer-encoding", "keep-alive"}
	rewrittenParts   = map[string]routing.AnswerPart{
		"proxy_redirect": routing.RedirectTarget, "proxy_cookie_path": routing.CookiePath, "proxy_cookie_domain": routing.CookieDomain}
)

// snippetReader translates the directives of one snippet. It keeps the first error.
type snippetReader struct {
	groups      map[string]bool   // the named groups that templates may use
	authHeaders map[string]string // the variables of auth_request_set
	grpc        bool
	steps, size int
	err         error
}

// fail records the snippet's first error. Callers continue with whatever values they have, because site.accept then
// rejects the whole snippet.
func (r *snippetReader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// parse parses a snippet and checks its limits. It also collects named groups and auth_request_set variables up front,
// because nginx lets a directive use them before they are defined. The first error is stored in r.err, and parse carries on.
// The caller must check r.err before it uses what it has read.
func (r *snippetReader) parse(text string) []nginxconf.Directive {
	directives, err := nginxconf.Parse(text)
	r.err = err
	r.groups = maps.Clone(r.groups)
	r.authHeaders = map[string]string{}
	nginxconf.Walk(directives, func(d nginxconf.Directive) {
		if slices.Contains([]string{"if", "location", "return", "rewrite"}, d.Name) {
			r.steps++
		}
		if pattern, ok := d.Pattern(); ok {
			r.size += limits.PatternSize(pattern)
			if r.size > maxPatternSize {
				r.fail("its regular expressions are too large")
			} else if _, err := regexp.Compile(pattern); err != nil {
				r.fail("%.80q is not a valid RE2 regular expression", pattern)
			}
			addGroups(r.groups, pattern)
		}
		if d.Name == "auth_request_set" && len(d.Args) == 2 && authHeader.MatchString(d.Args[1]) {
			r.authHeaders[strings.TrimPrefix(d.Args[0], "$")] = routing.AuthHeaderPrefix + strings.TrimPrefix(d.Args[1], "$upstream_http_")
		}
	})
	if r.steps > maxSteps {
		r.fail("it has more than %d directives of the types \"if\", \"location\", \"return\" and \"rewrite\"", maxSteps)
	}
	return directives
}

var (
	authHeader = regexp.MustCompile(`^\$upstream_http_\w{1,64}$`)
	groupName  = regexp.MustCompile(`\(\?P?<(\w+)>`)
)

func addGroups(groups map[string]bool, pattern string) {
	for _, match := range groupName.FindAllStringSubmatch(pattern, -1) {
		groups[match[1]] = true
	}
}

// block translates directives. contentType is that of the enclosing block, or "".
func (r *snippetReader) block(directives []nginxconf.Directive, contentType string) *routing.Snippet {
	s := new(routing.Snippet)
	for _, d := range directives {
		if d.Name == "default_type" && len(d.Args) == 1 {
			contentType = string(r.line(d.Args[0]))
		}
	}
	for _, d := range directives {
		switch args := d.Args; {
		case d.Name == "if" && d.Block != nil:
			s.Steps = append(s.Steps, routing.Step{If: r.condition(d), Then: r.block(d.Block, contentType)})
		case d.Block != nil:
			r.unknown(d)
		case d.Name == "return" && len(args) > 0 && len(args) <= 2:
			s.Steps = append(s.Steps, routing.Step{Answer: r.answer(args, contentType)})
		case d.Name == "rewrite" && len(args) > 1 && len(args) <= 3:
			s.Steps = append(s.Steps, routing.Step{If: &routing.Condition{Variable: "uri", Pattern: args[0]}, Answer: r.redirect(args[1:])})
		case d.Name == "default_type" && len(args) == 1, d.Name == "auth_request_set" && len(args) == 2 && authHeader.MatchString(args[1]):
		case d.Name == "proxy_http_version" && slices.Equal(args, []string{"1.1"}):
		case !r.editRequests(s, d) && !r.editAnswers(s, d):
			r.unknown(d)
		}
	}
	return s
}

// unknown records that a directive is not supported. See fail.
func (r *snippetReader) unknown(d nginxconf.Directive) {
	r.fail("Holt does not support %.80q", strings.Join(append([]string{d.Name}, d.Args...), " "))
}

func (r *snippetReader) template(text string) routing.Template {
	normalize := func(name string) string { return "${" + cmp.Or(r.authHeaders[name], name) + "}" }
	t := routing.Template(os.Expand(text, normalize))
	if name := t.Unknown(r.groups); name != "" {
		r.fail("Holt does not support the variable %.80s", name)
	}
	return t
}

// line reads the template of a header or a URL. Line breaks become spaces, because nginx would send them as a folded header
// line, which means the same.
func (r *snippetReader) line(text string) routing.Template {
	if strings.Contains(text, "\n") {
		text = strings.Join(strings.Fields(text), " ")
	}
	if !httpguts.ValidHeaderFieldValue(text) {
		r.fail("%.80q has a control character", text)
	}
	return r.template(text)
}

func (r *snippetReader) condition(d nginxconf.Directive) *routing.Condition {
	args := append(slices.Clone(d.Args), "", "")
	name, isVariable := strings.CutPrefix(args[0], "$")
	c := &routing.Condition{Variable: name, Not: strings.HasPrefix(args[1], "!")}
	pattern, isPattern := d.Pattern()
	switch {
	case !isVariable || r.template(args[0]) != routing.Template("${"+name+"}"):
		r.unknown(d)
	case len(d.Args) == 1:
		c.OneOf = []string{"", "0"}
		c.Not = true
	case isPattern:
		c.Pattern = pattern
	case len(d.Args) == 3 && strings.TrimPrefix(args[1], "!") == "=" && !strings.Contains(args[2], "$"):
		c.OneOf = d.Args[2:]
	default:
		r.unknown(d)
	}
	return c
}

func isURL(text string) bool {
	return strings.HasPrefix(text, "http://") || strings.HasPrefix(text, "https://") || strings.HasPrefix(text, "$scheme")
}

// answer reads the arguments of return.
// An invalid argument is recorded with fail, which rejects the whole snippet, so the result is then never served.
func (r *snippetReader) answer(args []string, contentType string) *routing.Answer {
	if len(args) == 1 && isURL(args[0]) {
		args = []string{"302", args[0]}
	}
	status, err := strconv.Atoi(args[0])
	if err != nil || status < 200 || status > 599 {
		r.fail(`the "return" directive needs a status from 200 to 599, not %.40q`, args[0])
	}
	a := &routing.Answer{Status: status, ContentType: cmp.Or(contentType, "text/html")}
	text := strings.Join(args[1:], "")
	if slices.Contains(redirectStatuses, status) {
		a.Location = r.line(text)
		return a
	}
	a.Body = r.template(text)
	if contentType == "" && strings.Contains(text, "$") {
		a.ContentType = "text/plain" // variables hold the client's input, which must not be rendered as HTML
	}
	return a
}

// redirect reads the replacement and the flag of a rewrite.
func (r *snippetReader) redirect(args []string) *routing.Answer {
	location, dropsQuery := strings.CutSuffix(args[0], "?")
	a := &routing.Answer{Status: 302, Location: r.line(location), KeepQuery: !dropsQuery}
	switch flag := strings.Join(args[1:], ""); {
	case location == "", flag != "permanent" && flag != "redirect" && !isURL(location):
		r.fail("only rewrites that redirect are supported, so use the annotation rewrite-target")
	case flag == "permanent":
		a.Status = 301
	}
	return a
}

func (r *snippetReader) edit(name, value string) routing.HeaderEdit {
	if !httpguts.ValidHeaderFieldName(name) || (strings.Contains(name, "*") && value != "") {
		r.fail("%.80q is not a valid header name", name)
	}
	return routing.HeaderEdit{Name: name, Value: r.line(strings.TrimSpace(value))}
}

// moreEdits reads the arguments of the module headers-more: "Name: value" each, after an optional list of statuses.
// An unsupported argument is recorded with unknown, which rejects the whole snippet, so the edits are then never applied.
func (r *snippetReader) moreEdits(d nginxconf.Directive) (edits []routing.HeaderEdit) {
	var statuses []int
	args := d.Args
	editsRequest := strings.Contains(d.Name, "input")
	for len(args) > 2 && args[0] == "-s" && !editsRequest {
		for _, text := range strings.Fields(args[1]) {
			status, err := strconv.Atoi(text)
			statuses = append(statuses, status)
			if err != nil {
				r.unknown(d)
			}
		}
		args = args[2:]
	}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, ":")
		if strings.HasPrefix(name, "-") || (editsRequest && strings.Contains(name, "*")) {
			r.unknown(d)
		} else if strings.HasPrefix(d.Name, "more_clear") {
			value = ""
		}
		e := r.edit(strings.TrimSpace(name), value)
		e.Statuses = statuses
		edits = append(edits, e)
	}
	return edits
}

// editRequests adds a directive that edits request headers to s. It returns false for any other directive.
func (r *snippetReader) editRequests(s *routing.Snippet, d nginxconf.Directive) bool {
	switch {
	case d.Name == "more_set_input_headers", d.Name == "more_clear_input_headers":
		s.InputHeaders = append(s.InputHeaders, r.moreEdits(d)...)
	case d.Name != "proxy_set_header" && d.Name != "grpc_set_header", len(d.Args) != 2:
		return false
	case r.grpc == (d.Name == "grpc_set_header") && !slices.Contains(transportHeaders, strings.ToLower(d.Args[0])):
		s.RequestHeaders = append(s.RequestHeaders, r.edit(d.Args[0], d.Args[1]))
	}
	return true
}

// editAnswers adds a directive that edits the response to s. It returns false for any other directive.
func (r *snippetReader) editAnswers(s *routing.Snippet, d nginxconf.Directive) bool {
	part, rewrites := rewrittenParts[d.Name]
	switch args := d.Args; {
	case d.Name == "more_set_headers", d.Name == "more_clear_headers":
		s.ResponseHeaders = append(s.ResponseHeaders, r.moreEdits(d)...)
	case (d.Name == "proxy_hide_header" || d.Name == "grpc_hide_header") && len(args) == 1:
		s.ResponseHeaders = slices.Insert(s.ResponseHeaders, 0, r.edit(args[0], ""))
	case d.Name == "add_header" && (len(args) == 2 || len(args) == 3 && args[2] == "always"):
		e := r.edit(args[0], args[1])
		e.Append = true
		if len(args) == 2 {
			e.Statuses = successStatuses
		}
		s.ResponseHeaders = append(s.ResponseHeaders, e)
	case d.Name == "expires" && len(args) == 1:
		control, ok := cacheControl(args[0])
		if control != "" {
			s.ResponseHeaders = append(s.ResponseHeaders, routing.HeaderEdit{Name: "Expires", Statuses: successStatuses},
				routing.HeaderEdit{Name: "Cache-Control", Value: routing.Template(control), Statuses: successStatuses})
		}
		return ok
	case rewrites && slices.Equal(args, []string{"off"}):
	case rewrites && len(args) == 2:
		if strings.HasPrefix(args[0], "~") {
			r.fail("regular expressions are not supported for rewriting redirects and cookies")
		}
		s.Rewrites = append(s.Rewrites, routing.AnswerRewrite{Part: part, From: r.line(args[0]), To: r.line(args[1])})
	default:
		return false
	}
	return true
}

// cacheControl reads the argument of expires. If the argument is invalid, ok is false and value is meaningless.
func cacheControl(text string) (value string, ok bool) {
	const day = 24 * 3600
	if value, ok := map[string]string{"off": "", "epoch": "no-cache", "max": "max-age=315360000"}[text]; ok {
		return value, true
	}
	digits := strings.TrimRight(text, "smhdwMy")
	secondsPerUnit := map[string]int64{"": 1, "s": 1, "m": 60, "h": 3600, "d": day, "w": 7 * day, "M": 30 * day, "y": 365 * day}
	unit, known := secondsPerUnit[text[len(digits):]]
	n, err := strconv.ParseInt(digits, 10, 32)
	if n < 0 {
		return "no-cache", known && err == nil
	}
	return fmt.Sprint("max-age=", n*unit), known && err == nil
}
