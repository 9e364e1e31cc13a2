package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/sites/routing"
)

const (
	challengePath = "/.well-known/acme-challenge/"
	// statusClientClosed is nginx's status for a request whose client left before the answer.
	statusClientClosed = 499
)

// request is the state of one request. It is pooled, so no other goroutine may keep it.
type request struct {
	proxy    *Proxy
	settings *settings
	conn     *clientConn
	ctx      context.Context // ends when the client leaves
	w        httpserver.Writer
	in       *http.Request
	start    time.Time

	host       string // without a port
	path       requestPath
	query      string     // with its "?"
	parameters url.Values // parsed at the first use
	origin     origin
	id, user   string
	out        outbound

	route    *route
	matching int         // the work of regular expressions so far
	filters  [2]*filters // of the rule and of the backend
	backend  *backend
	endpoint *endpoint
	session  string // the new value of a sticky session

	snippets   *snippetState // may be nil
	authHeader http.Header   // of the answer that let the request pass
	expanded   int           // the bytes of variables so far

	header       http.Header // what the proxy adds to the answer; may be nil
	status       int
	sent         int64
	backendStart time.Time
}

var requests = sync.Pool{New: func() any { return new(request) }}

func (p *Proxy) serveHTTP(ctx context.Context, c *clientConn, w httpserver.Writer, in *http.Request) {
	if in.Method == http.MethodGet && first(in.Header, "Accept") == "text/event-stream" {
		// A drain would wait in vain, and the client connects again by itself.
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(p.clients.server.Closing(), cancel)()
	}
	r := requests.Get().(*request)
	r.proxy, r.settings, r.conn, r.ctx, r.w, r.in, r.start = p, p.settings.Load(), c, ctx, w, in, time.Now()
	if in.ContentLength != 0 {
		r.out.body = &requestBody{length: in.ContentLength, source: in.Body.(httpserver.Body), patience: httpserver.StallTimeout}
	}
	t := p.table.Load()
	stats := t.unmatched
	refusal, reason := p.clients.beginRequest(c)
	defer p.clients.endRequest(c)
	if !r.parse() {
		r.refuse(http.StatusBadRequest, "The method, host or path is not valid.")
	} else if refusal != 0 {
		r.ownHeader().Set("Retry-After", "1")
		r.refuse(refusal, reason)
	} else if r.findRoute(t) {
		stats = r.route.stats
		r.serveInShare(r.route.rule)
	}
	if r.route == nil && r.status == http.StatusServiceUnavailable {
		stats = r.statsOfOverload(t)
	}
	r.out.body.finish()
	end := time.Now()
	stats.observe(r, end)
	if r.settings.AccessLog != nil && (r.route == nil || !r.route.rule.spec.NoAccessLog) {
		p.accessLog.add(r.settings.AccessLog, r.settings.formatLog(newLogEntry(r, end)))
	}
	clear(r.out.header)
	*r = request{out: outbound{header: r.out.header[:0]}}
	requests.Put(r)
}

// parse checks the method, host and target, and prepares the request to the backend.
func (r *request) parse() bool {
	in := r.in
	out := &r.out
	shortBody := in.ContentLength >= 0 && in.ContentLength <= maxReplay // it is sent whole, before a tunnel can begin
	if in.ProtoMajor == 1 && in.ProtoMinor > 0 && shortBody && httpguts.HeaderValuesContainsToken(in.Header["Connection"], "upgrade") {
		// A tunnel that carries HTTP would take requests past the rules.
		protocol := first(in.Header, "Upgrade")
		if lower := strings.ToLower(protocol); !strings.Contains(lower, "h2") && !strings.Contains(lower, "http/") && !strings.Contains(lower, "tls/") {
			out.upgrade = protocol
		}
	}
	if w, ok := r.w.(httpserver.Speller); ok {
		out.spellings = w.Spellings()
	}
	out.wantsTrailers = httpguts.HeaderValuesContainsToken(in.Header["Te"], "trailers")
	if text := first(in.Header, hopsHeader); text != "" {
		hops, _ := strconv.ParseUint(text, 10, 8)
		out.hops = int(hops)
	}
	removeConnectionOptions(in.Header)
	r.origin = originOf(in, r.conn, r.settings.TrustedProxies)
	if in.URL.RawQuery != "" || in.URL.ForceQuery {
		r.query = "?" + in.URL.RawQuery
	}
	var hostOK, pathOK bool
	r.host, hostOK = parseHost(in.Host)
	r.path, pathOK = parsePath(cmp.Or(in.URL.RawPath, in.URL.EscapedPath(), "/"))
	out.method, out.host, out.target = in.Method, in.Host, r.target()
	return hostOK && pathOK && validTarget(r.query) && in.URL.Opaque == "" && in.URL.User == nil &&
		httpguts.ValidHeaderFieldName(in.Method) && in.Method != http.MethodConnect
}

// target returns the path and the query before any rewrite.
func (r *request) target() string { return r.path.escaped + r.query }

func (r *request) isGRPC() bool {
	kind := first(r.in.Header, "Content-Type")
	return r.in.ProtoMajor == 2 && (kind == "application/grpc" || strings.HasPrefix(kind, "application/grpc+"))
}

// findRoute sets r.route, or else answers.
func (r *request) findRoute(t *table) bool {
	if token, ok := strings.CutPrefix(r.path.decoded, challengePath); ok && r.proxy.config.HTTPChallenge != nil {
		if answer, ok := r.proxy.config.HTTPChallenge(r.host, token); ok {
			r.writeText(http.StatusOK, answer)
			return false
		}
	}
	port := t.port(r.conn.local)
	if l := port.listener(r.host); l != nil {
		outdated := l.protocol != r.conn.protocol || !satisfies(r.conn.clientAuth, l.clientAuth)
		if outdated || r.conn.secure && r.host != r.conn.serverName && l != port.listener(r.conn.serverName) {
			if outdated {
				r.ownHeader().Set("Connection", "close")
			}
			r.refuse(http.StatusMisdirectedRequest, "This host needs a connection of its own.")
			return false
		}
		var err error
		found := l.route(r.host, func(candidate *rule) (matches bool) {
			matches, err = r.matchesInTurn(candidate)
			return matches || err != nil // a later rule may be less protected
		})
		if err != nil {
			r.refuse(http.StatusServiceUnavailable, tooManyMatches)
			return false
		}
		r.route = found
	}
	if r.route == nil {
		r.refuse(http.StatusNotFound, "No route matches this host and path.")
	}
	return r.route != nil
}

func admits(spec *routing.Rule, client netip.Addr) bool {
	return !inRanges(spec.DenySources, client) && (len(spec.AllowSources) == 0 || inRanges(spec.AllowSources, client))
}

// serveInShare keeps the slow backends of one namespace from holding all requests that the node can have.
func (r *request) serveInShare(rule *rule) {
	clients := r.proxy.clients
	defer rule.share.requests.Add(-1)
	if exceedsNamespaceShare(rule.share.requests.Add(1)-1, max(0, clients.maxRequests-clients.inFlight.Load())) {
		r.ownHeader().Set("Retry-After", "1")
		r.refuse(http.StatusServiceUnavailable, "The site's namespace has too many open requests. Try again.")
		return
	}
	r.serveRule(rule)
}

func (r *request) serveRule(rule *rule) {
	if rule.invalid != nil {
		r.proxy.warn("a site's route is invalid", rule.spec.Source, rule.invalid)
		r.refuse(http.StatusInternalServerError, "The route has an invalid setting.")
		return
	}
	spec := rule.spec
	ctx := r.ctx
	if spec.Timeouts.Request > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, spec.Timeouts.Request)
		defer cancel()
	}
	r.filters[0] = rule.filters
	r.out.timeouts = spec.Timeouts
	r.out.retry = spec.Retry
	if r.out.body != nil {
		r.out.body.limit = spec.MaxBodyBytes
	}
	copyRequestHeaders(r)
	switch {
	case r.out.hops >= maxHops:
		r.writeText(http.StatusLoopDetected, "A backend of the route leads back to the route.\n")
	case rule.snippets != nil && runSnippets(r, rule.snippets):
	case !spec.SatisfyAny && !admits(spec, r.origin.addr):
		r.refuse(http.StatusForbidden, "This address may not use the site.")
	case r.origin.scheme != "https" && r.needsHTTPS(spec):
		redirect(r, &routing.Redirect{Status: http.StatusPermanentRedirect, Scheme: "https"})
	case answerPreflight(r, spec.Filters.CORS):
	case spec.Limits != nil:
		done := rule.share.limiter.admit(spec.Limits, spec.Source.Name, r.origin.addr)
		if done == nil {
			r.ownHeader().Set("Retry-After", "1")
			r.refuse(http.StatusServiceUnavailable, "This address exceeds the site's limit of requests. Try again.")
			return
		}
		defer done()
		fallthrough
	default:
		r.authenticateAndForward(ctx, rule)
	}
}

func (r *request) authenticateAndForward(ctx context.Context, rule *rule) {
	spec := rule.spec
	trusted := spec.SatisfyAny && len(spec.AllowSources) > 0 && admits(spec, r.origin.addr)
	switch {
	case spec.MaxBodyBytes > 0 && r.in.ContentLength > spec.MaxBodyBytes:
		r.fail(errBodyTooLarge)
	case rule.snippets != nil && !editRequest(r, beforeAuth):
	case spec.BasicAuth != nil && !trusted && !checkPassword(ctx, r, spec.BasicAuth):
	case spec.ExternalAuth != nil && !trusted && !checkExternally(ctx, r, spec.ExternalAuth):
	case spec.Status != 0:
		r.refuse(spec.Status, "")
	case rule.snippets != nil && !editRequest(r, afterAuth):
	case rule.filters.apply(r):
		r.forward(ctx, rule)
	}
}

func (r *request) needsHTTPS(spec *routing.Rule) bool {
	return spec.RedirectToHTTPS || spec.RedirectIfCertified && r.proxy.certificates.certifies(r.route.host.spec.SpareCertificates, r.host)
}

func (r *request) forward(ctx context.Context, rule *rule) {
	b, pinned := findSession(r, rule)
	if b == nil {
		b = rule.pickBackend()
		if b == nil {
			r.fail(errInvalidBackend)
			return
		}
		if b.spec.Canary && r.proxy.endpoints.services.get(b.spec.Endpoints) == nil {
			b = rule.backends[0]
		}
	}
	r.backend = b
	r.filters[1] = b.filters
	if answerPreflight(r, b.spec.Filters.CORS) || !b.filters.apply(r) {
		return
	}
	if body := r.out.body; body != nil && !body.complete() {
		body.mayPause = b.spec.HTTP2 && r.isGRPC()
		if body.length >= 0 && body.length <= maxReplay {
			body.preload()
		} else if body.length < 0 && rule.spec.BufferBodyBytes > 0 && !b.spec.HTTP2 {
			defer r.bufferBody(rule)()
		}
		if body.broken() {
			r.fail(body.err())
			return
		}
	}
	if r.out.body.complete() {
		mirror(r)
	} else {
		defer mirror(r)
	}
	r.backendStart = time.Now()
	preferred := pinned
	if pinned == nil && rule.spec.HashBy != "" {
		preferred = r.proxy.endpoints.byHash(b.spec, r.expandText(rule.spec.HashBy))
	}
	answer, e, err := r.proxy.endpoints.send(ctx, b, &r.out, preferred)
	r.endpoint = e
	if err != nil {
		r.fail(err)
		return
	}
	defer answer.Body.Close()
	if rule.spec.Sticky != nil && e != pinned {
		r.session = newSession(rule.spec.Sticky, e)
	}
	if answer.StatusCode == http.StatusSwitchingProtocols {
		r.switchProtocols(answer)
	} else if !r.serveErrorPage(answer.StatusCode) {
		r.relay(answer)
	}
}

// fail answers after an error. The client learns the kind of the error, and the log has the details.
func (r *request) fail(err error) {
	body := r.out.body
	switch {
	case errors.Is(err, errBodyTooLarge) || errors.Is(body.err(), errBodyTooLarge):
		r.refuse(http.StatusRequestEntityTooLarge, "The body is larger than the route allows.")
	case isTimeout(body.err()):
		r.refuse(http.StatusRequestTimeout, "The body came too slowly.")
	case r.ctx.Err() != nil:
		r.status = statusClientClosed
	case body.broken():
		r.refuse(http.StatusBadRequest, "The body is malformed.")
	default:
		r.proxy.warn("a site's request failed", r.route.rule.spec.Source, err)
		r.refuse(explain(err))
	}
}

func explain(err error) (status int, reason string) {
	switch {
	case errors.Is(err, errAuthFailed):
		return http.StatusInternalServerError, "The request could not be checked."
	case errors.Is(err, errInvalidBackend):
		return http.StatusInternalServerError, "The route has no valid backend."
	case errors.Is(err, errNoEndpoints):
		return http.StatusServiceUnavailable, "The backend has no ready endpoint."
	case isTimeout(err):
		return http.StatusGatewayTimeout, "The backend did not answer in time."
	}
	return http.StatusBadGateway, "The backend gave no valid answer."
}
