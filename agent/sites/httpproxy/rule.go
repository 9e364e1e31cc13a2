package httpproxy

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/net/http/httpguts"

	"github.com/holt-project/holt/internal/sites/routing"
)

// rule is a routing.Rule that is checked and ready for use.
type rule struct {
	spec        *routing.Rule
	share       *share
	invalid     error // why the rule answers 500
	matcher     matcher
	guards      []*guard
	filters     *filters
	snippets    []*snippet
	backends    []*backend
	totalWeight uint64
	turn        atomic.Uint64
	auth        *backend
	errorPages  *backend
	services    []routing.EndpointsKey // of all its backends
}

type backend struct {
	spec     *routing.Backend
	source   routing.Source
	activity *activity
	filters  *filters
	tls      *tls.Config
	external externalKey // if set, it is dialed instead of the endpoints
	tlsID    string      // equal for backends that may share connections
}

// ruleCompiler remembers the first invalid setting of a rule.
type ruleCompiler struct {
	certificates *certificates
	activities   *activities
	source       routing.Source
	services     []routing.EndpointsKey
	err          error
}

// compileRule always returns a rule. If the spec is invalid, the rule's invalid field has the first error, and requests
// that match the rule are rejected.
func compileRule(spec *routing.Rule, certs *certificates, endpoints *endpoints) *rule {
	share := endpoints.shares.of(spec.Source.Namespace)
	c := ruleCompiler{certificates: certs, activities: &endpoints.activities, source: spec.Source}
	r := &rule{spec: spec, share: share, matcher: compileMatch(&spec.Match), filters: c.filters(&spec.Filters)}
	r.turn.Store(rand.Uint64())
	for i := range spec.Backends {
		r.backends = append(r.backends, c.backend(&spec.Backends[i]))
		r.totalWeight += uint64(max(spec.Backends[i].Weight, 0))
	}
	c.require(spec.Status == 0 || (spec.Status >= 200 && spec.Status <= 599), "status", spec.Status)
	if a := spec.ExternalAuth; a != nil {
		r.auth = c.backend(cmp.Or(a.Backend, &routing.Backend{}))
		c.require(a.Backend != nil || a.URL != "", "URL", a.URL)
		c.require(a.Method == "" || httpguts.ValidHeaderFieldName(a.Method), "method", a.Method)
		c.names(a.ResponseHeaders...)
		c.values(string(a.URL), string(a.SignIn), a.SignInParameter)
		c.edits(a.Edits)
	}
	for _, guardSpec := range spec.Guards {
		r.guards = append(r.guards, share.guards.get(guardSpec, func() *guard { return compileGuard(guardSpec, certs, endpoints) }))
	}
	for _, block := range spec.Snippets {
		s := share.snippets.get(block, func() *snippet { return compileSnippet(block) })
		r.snippets = append(r.snippets, s)
		if c.err == nil {
			c.err = s.invalid
		}
	}
	c.require(!spec.SatisfyAny || spec.BasicAuth != nil || spec.ExternalAuth != nil, "setting", "SatisfyAny without authentication")
	if spec.BasicAuth != nil {
		c.values(spec.BasicAuth.Realm)
	}
	if spec.Sticky != nil {
		err := sessionCookie(spec.Sticky, "", true).Valid()
		c.require(err == nil, "cookie", err)
	}
	if spec.ErrorPages != nil {
		r.errorPages = c.backend(&spec.ErrorPages.Backend)
	}
	r.invalid = c.err
	r.services = c.services
	return r
}

// require stores an error in c.err unless ok is true. Compilation goes on, and only the first error is kept.
func (c *ruleCompiler) require(ok bool, what string, value any) {
	if !ok && c.err == nil {
		c.err = fmt.Errorf("invalid %s %q in the route; correct it", what, fmt.Sprint(value))
	}
}

func (c *ruleCompiler) names(names ...string) {
	for _, name := range names {
		c.require(httpguts.ValidHeaderFieldName(name), "header name", name)
	}
}

func (c *ruleCompiler) values(values ...string) {
	for _, value := range values {
		c.require(httpguts.ValidHeaderFieldValue(value), "header value", value)
	}
}

func (c *ruleCompiler) backend(spec *routing.Backend) *backend {
	b := &backend{spec: spec, source: c.source, filters: c.filters(&spec.Filters)}
	if spec.Invalid {
		b.activity = newActivity() // the route may not use the Service, so it must neither wake its app nor keep it awake
	} else {
		b.activity = c.activities.of(serviceOf(spec.Endpoints))
	}
	c.services = append(c.services, spec.Endpoints)
	if spec.TLS != nil {
		b.tls, b.tlsID = backendTLS(spec.TLS, c.certificates)
	}
	return b
}

func (c *ruleCompiler) filters(spec *routing.Filters) *filters {
	f := &filters{spec: spec, request: c.headerChanges(spec.RequestHeaders), response: c.headerChanges(spec.ResponseHeaders)}
	c.require(httpguts.ValidHostHeader(spec.RewriteHost), "host", spec.RewriteHost)
	for i := range spec.Mirrors {
		f.mirrors = append(f.mirrors, c.backend(&spec.Mirrors[i].Backend))
	}
	if r := spec.Redirect; r != nil {
		c.values(string(r.URL))
		c.require(r.Status == 0 || r.Status/100 == 3, "redirect status", r.Status)
		c.require(r.Scheme == "" || r.Scheme == "http" || r.Scheme == "https", "scheme", r.Scheme)
		c.require(httpguts.ValidHostHeader(r.Hostname), "host", r.Hostname)
	}
	if cors := spec.CORS; cors != nil {
		c.values(slices.Concat(cors.AllowMethods, cors.AllowHeaders, cors.ExposeHeaders)...)
	}
	return f
}

// headerChanges returns the changes as removals followed by additions, with canonical names.
func (c *ruleCompiler) headerChanges(spec routing.HeaderChanges) (out headerChanges) {
	for _, name := range spec.Remove {
		name = http.CanonicalHeaderKey(name)
		if !isFramingHeader(name) {
			out.remove = append(out.remove, name)
		}
	}
	for i, h := range slices.Concat(spec.Set, spec.Add) {
		c.names(h.Name)
		c.values(h.Value)
		name := http.CanonicalHeaderKey(h.Name)
		c.require(name != "Host" || httpguts.ValidHostHeader(h.Value), "host", h.Value)
		if isFramingHeader(name) {
			continue
		}
		if i < len(spec.Set) {
			out.remove = append(out.remove, name)
		}
		out.add = append(out.add, field{name, strings.TrimSpace(h.Value)})
	}
	return out
}

// pickBackend returns a backend by weight, or nil. It advances through the weights in steps of the golden ratio, which
// keeps even a short run of requests close to the configured proportions.
func (r *rule) pickBackend() *backend {
	var at uint64
	if len(r.backends) > 1 {
		at, _ = bits.Mul64(r.turn.Add(0x9e3779b97f4a7c15), r.totalWeight)
	}
	for _, b := range r.backends {
		weight := uint64(max(b.spec.Weight, 0))
		if at < weight {
			return b
		}
		at -= weight
	}
	return nil
}
