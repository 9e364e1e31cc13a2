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

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/sites/routing"
)

const (
	challengePath = "/.well-known/acme-challenge/"
	// statusClientClosed is nginx's status for a request whose client disconnected before the response.
	statusClientClosed = 499
)

// request is the state of one request. It is pooled, so no other goroutine may keep it.
type request struct {
	proxy    *Proxy
	settings *settings
	conn     *clientConn
	ctx      context.Context // canceled when the client disconnects
	w        httpserver.Writer
	in       *http.Request
	start    time.Time
	isCheck  bool // Holt's own request, which stops at a protected rule and does not count toward limits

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
	authHeader http.Header   // of the authentication server's response
	expanded   int           // the bytes of variables so far

	header       http.Header // what the proxy adds to the response; may be nil
	status       int
	outcome      nodestats.Outcome // why the request was not served; until its end, empty if the status says that
	sent         int64
	backendStart time.Time
}

var requests = sync.Pool{New: func() any { return new(request) }}

func (p *Proxy) serveHTTP(ctx context.Context, c *clientConn, w httpserver.Writer, in *http.Request) {
	if in.Method == http.MethodGet && first(in.Header, "Accept") == "text/event-stream" {
		// An event stream never finishes, so a drain cancels it instead of waiting. The client reconnects by itself.
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(p.clients.server.Closing(), cancel)()
	}
	r := requests.Get().(*request)
	r.proxy = p
	r.settings = p.settings.Load()
	r.conn = c
	r.ctx = ctx
	r.w = w
	r.in = in
	r.start = time.Now()
	if in.ContentLength != 0 {
		r.out.body = &requestBody{length: in.ContentLength, source: in.Body.(httpserver.Body), readCredit: httpserver.StallTimeout}
	}
	t := p.table.Load()
	stats := t.unmatched
	overloadStatus, reason := p.clients.beginRequest(c)
	defer p.clients.endRequest(c)
	if !r.parse() {
		r.reject(http.StatusBadRequest, "The method, host or path is not valid.")
	} else if overloadStatus != 0 {
		r.ownHeader().Set("Retry-After", "1")
		r.rejectAs(nodestats.Overloaded, overloadStatus, reason)
	} else if r.findRoute(t) {
		stats = r.route.stats
		r.serveInShare(r.route.rule)
	}
	if r.route == nil && r.status == http.StatusServiceUnavailable {
		stats = r.statsOfOverload(t)
	}
	r.out.body.finish()
	r.outcome = cmp.Or(r.outcome, nodestats.OutcomeOf(r.status))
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
	isHTTP11 := in.ProtoMajor == 1 && in.ProtoMinor > 0
	if isHTTP11 && shortBody && httpguts.HeaderValuesContainsToken(in.Header["Connection"], "upgrade") {
		// Never upgrade to a protocol that carries HTTP, because requests inside the tunnel would bypass the rules.
		protocol := first(in.Header, "Upgrade")
		lower := strings.ToLower(protocol)
		carriesHTTP := strings.Contains(lower, "h2") || strings.Contains(lower, "http/") || strings.Contains(lower, "tls/")
		if !carriesHTTP {
			out.upgrade = protocol
		}
	}
	if w, ok := r.w.(httpserver.Speller); ok {
		out.spellings = w.Spellings()
	}
	out.wantsTrailers = httpguts.HeaderValuesContainsToken(in.Header["Te"], "trailers")
	if text := first(in.Header, hopsHeader); text != "" {
		hops, _ := strconv.ParseUint(text, 10, 8) // text that is not a number counts as 0, and too large a number as 255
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
	out.client = r.origin.addr
	out.method = in.Method
	out.host = in.Host
	out.target = r.target()

	targetOK := pathOK && validTarget(r.query) && in.URL.Opaque == "" && in.URL.User == nil
	methodOK := httpguts.ValidHeaderFieldName(in.Method) && in.Method != http.MethodConnect
	return hostOK && targetOK && methodOK
}

// target returns the path and the query before any rewrite.
func (r *request) target() string { return r.path.escaped + r.query }

func (r *request) isGRPC() bool { return r.in.ProtoMajor == 2 && hasGRPCType(r.in.Header) }

func hasGRPCType(h http.Header) bool {
	kind := first(h, "Content-Type")
	return kind == "application/grpc" || strings.HasPrefix(kind, "application/grpc+")
}

// findRoute sets r.route and returns true, or sends a response and returns false.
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
		otherListener := r.conn.secure && r.host != r.conn.serverName && l != port.listener(r.conn.serverName)
		if outdated || otherListener {
			if outdated {
				r.ownHeader().Set("Connection", "close")
			}
			r.reject(http.StatusMisdirectedRequest, "This connection cannot be reused for this host. Open a new connection.")
			return false
		}
		found, err := r.match(l)
		if err != nil {
			r.rejectAs(nodestats.Overloaded, http.StatusServiceUnavailable, tooManyMatches)
			return false
		}
		r.route = found
	}
	if r.route == nil {
		t.countUnrouted(r.host)
		r.reject(http.StatusNotFound, "No route matches this host and path.")
	}
	return r.route != nil
}

// match returns the listener's first route that matches the request, or nil. The route is meaningless after an error.
func (r *request) match(l *listener) (found *route, err error) {
	found = l.route(r.host, func(candidate *rule) (matches bool) {
		matches, err = r.matchesInTurn(candidate)
		return matches || err != nil // stop after an error, because a later rule may be less protected
	})
	return found, err
}

func admits(spec *routing.Rule, client netip.Addr) bool {
	return !inRanges(spec.DenySources, client) && (len(spec.AllowSources) == 0 || inRanges(spec.AllowSources, client))
}

// serveInShare keeps the slow backends of one namespace from holding all requests that the node can have.
func (r *request) serveInShare(rule *rule) {
	clients := r.proxy.clients
	defer rule.share.requests.Add(-1)
	heldByNamespace := rule.share.requests.Add(1) - 1
	free := max(0, clients.maxRequests-clients.inFlight.Load())
	if exceedsNamespaceShare(heldByNamespace, free) {
		r.ownHeader().Set("Retry-After", "1")
		r.rejectAs(nodestats.Overloaded, http.StatusServiceUnavailable, "The site's namespace has too many open requests. Try again.")
		return
	}
	r.serveRule(rule)
}

func (r *request) serveRule(rule *rule) {
	ctx := r.ctx
	if timeout := rule.spec.Timeouts.Request; timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	done, mayForward := r.applyRule(ctx, rule)
	defer done()
	if mayForward {
		r.forward(ctx, rule)
	}
}

func doNothing() {}

// applyRule applies a rule in the order that routing.Rule documents, and stops at the first step that sends a response. The
// caller must call done when the request has ended.
func (r *request) applyRule(ctx context.Context, rule *rule) (done func(), mayForward bool) {
	if r.rejectIfInvalid(rule) {
		return doNothing, false
	}
	spec := rule.spec
	r.filters[0] = rule.filters
	r.out.timeouts = spec.Timeouts
	r.out.retry = spec.Retry
	if r.out.body != nil {
		r.out.body.limit = spec.MaxBodyBytes
	}
	copyRequestHeaders(r)

	if r.out.hops >= maxHops {
		r.outcome = nodestats.Misconfigured
		r.writeText(http.StatusLoopDetected, "The request is looping, because the route's backend points back to the same route.\n")
		return doNothing, false
	}
	if rule.guards != nil && !r.passGuards(ctx, rule) {
		return doNothing, false
	}
	done, admitted := r.admit(rule)
	if !admitted {
		return doNothing, false
	}
	return done, r.authenticate(ctx, rule) && rule.filters.apply(r)
}

func (r *request) rejectIfInvalid(rule *rule) bool {
	if rule.invalid == nil {
		return false
	}
	r.proxy.warn("a site's route is invalid", rule.spec.Source, rule.invalid)
	r.rejectAs(nodestats.Misconfigured, http.StatusInternalServerError, "The route has an invalid setting.")
	return true
}

// admit runs the steps of a rule from its snippets to its limits. If it admits the request, the caller must call done when the
// request stops counting toward the limits. Otherwise it has sent the response.
func (r *request) admit(rule *rule) (done func(), admitted bool) {
	spec := rule.spec
	if r.isCheck && isProtected(spec) {
		return nil, false
	}
	if rule.snippets != nil && runSnippets(r, rule.snippets) {
		return nil, false
	}
	if !spec.SatisfyAny && !admits(spec, r.origin.addr) {
		r.rejectAs(nodestats.SourceDenied, http.StatusForbidden, "Your IP address is not allowed to access this site.")
		return nil, false
	}
	if r.origin.scheme != "https" && r.needsHTTPS(spec) {
		redirect(r, &routing.Redirect{Status: http.StatusPermanentRedirect, Scheme: "https"})
		return nil, false
	}
	if answerPreflight(r, spec.Filters.CORS) {
		return nil, false
	}
	if spec.Limits == nil || r.isCheck {
		return doNothing, true
	}
	done = rule.share.limiter.admit(spec.Limits, spec.Source.Name, r.origin.addr)
	if done == nil {
		r.ownHeader().Set("Retry-After", "1")
		r.rejectAs(nodestats.RateLimited, http.StatusServiceUnavailable, "Your IP address has exceeded the site's request limit. Try again.")
	}
	return done, done != nil
}

// authenticate runs the steps of a rule from its body limit to its status. If it returns false, it has sent the response.
func (r *request) authenticate(ctx context.Context, rule *rule) bool {
	spec := rule.spec
	if spec.MaxBodyBytes > 0 && r.in.ContentLength > spec.MaxBodyBytes {
		r.fail(errBodyTooLarge)
		return false
	}
	if rule.snippets != nil && !editRequest(r, beforeAuth) {
		return false
	}

	trusted := spec.SatisfyAny && len(spec.AllowSources) > 0 && admits(spec, r.origin.addr)
	if spec.BasicAuth != nil && !trusted && !checkPassword(ctx, r, spec.BasicAuth) {
		return false
	}
	if spec.ExternalAuth != nil && !trusted && !checkExternally(ctx, r, spec.ExternalAuth) {
		return false
	}

	if spec.Status != 0 {
		r.reject(spec.Status, "")
		return false
	}
	return rule.snippets == nil || editRequest(r, afterAuth)
}

func (r *request) needsHTTPS(spec *routing.Rule) bool {
	return spec.RedirectToHTTPS || spec.RedirectIfCertified && r.proxy.certificates.certifies(r.route.host.spec.SpareCertificates, r.host)
}

// forward picks a backend, sends it the request and relays its response. If it gets no response, it sends an error to the
// client. If relaying fails halfway, the client gets an incomplete response.
func (r *request) forward(ctx context.Context, rule *rule) {
	b, pinned := findSession(r, rule)
	if b == nil {
		b = rule.pickBackend()
		if b == nil {
			r.fail(errInvalidBackend)
			return
		}
		if b.spec.Canary && r.proxy.endpoints.services.get(b.spec.Endpoints) == nil && !b.activity.maySleep() {
			b = rule.backends[0]
		}
	}
	r.backend = b
	r.filters[1] = b.filters
	if answerPreflight(r, b.spec.Filters.CORS) || !b.filters.apply(r) {
		return
	}
	if body := r.out.body; body != nil && !body.complete() {
		// preload and bufferBody store a read error in the body, and broken reports it below.
		body.mayPause = b.spec.HTTP2 && r.isGRPC()
		if body.length >= 0 && body.length <= maxReplay {
			body.preload()
		} else if body.length < 0 && rule.spec.BufferBodyBytes > 0 && !b.spec.HTTP2 {
			release := r.bufferBody(rule)
			defer release()
		}
		if body.broken() {
			r.fail(body.err())
			return
		}
	}
	if r.out.body.complete() {
		mirror(r)
	} else {
		defer mirror(r) // the body can be copied only after it has been read
	}
	r.backendStart = time.Now()
	b.activity.begin()
	defer b.activity.end()
	preferred := pinned
	if pinned == nil && rule.spec.HashBy != "" {
		preferred = r.proxy.endpoints.byHash(b.spec, r.expandText(rule.spec.HashBy))
	}
	answer, e, err := r.proxy.endpoints.sendCounted(ctx, b, &r.out, preferred)
	r.endpoint = e
	if err != nil {
		r.fail(err)
		return
	}
	defer answer.close()
	if rule.spec.Sticky != nil && e != pinned {
		r.session = newSession(rule.spec.Sticky, e)
	}
	r.markRedirectLoop(answer)
	if answer.StatusCode == http.StatusSwitchingProtocols {
		r.switchProtocols(answer)
	} else if !r.serveErrorPage(answer.StatusCode) {
		r.relay(answer)
	}
	r.outcome = answer.outcome
}

// fail sends the response for an error. The client learns only the kind of error, and the details go to the log.
func (r *request) fail(err error) {
	body := r.out.body
	switch {
	case errors.Is(err, errBodyTooLarge) || errors.Is(body.err(), errBodyTooLarge):
		r.rejectAs(nodestats.BodyTooLarge, http.StatusRequestEntityTooLarge, "The body is larger than the route allows.")
	case isTimeout(body.err()):
		r.reject(http.StatusRequestTimeout, "The body came too slowly.")
	case r.ctx.Err() != nil:
		r.status = statusClientClosed
		r.outcome = nodestats.Abandoned
	case body.broken():
		r.reject(http.StatusBadRequest, "The body is malformed.")
	default:
		r.proxy.warn("a request to a site failed", r.route.rule.spec.Source, err)
		r.outcome = outcomeOfError(err)
		if mustRetryLater(err) {
			r.ownHeader().Set("Retry-After", "5")
		}
		r.reject(statusForError(err))
	}
}

func statusForError(err error) (status int, reason string) {
	switch {
	case errors.Is(err, errAuthFailed):
		return http.StatusInternalServerError, "The request could not be authenticated."
	case errors.Is(err, errInvalidBackend):
		return http.StatusInternalServerError, "The route has no valid backend."
	case errors.Is(err, errWakeTimeout):
		return http.StatusServiceUnavailable, "The app did not start in time. Try again."
	case errors.Is(err, errTooManyWaiters):
		return http.StatusServiceUnavailable, "The app is starting, and too many requests are waiting for it. Try again."
	case errors.Is(err, errNoEndpoints):
		return http.StatusServiceUnavailable, "The backend has no ready endpoint."
	case isTimeout(err):
		return http.StatusGatewayTimeout, "The backend did not answer in time."
	}
	return http.StatusBadGateway, "The backend did not send a valid response."
}
