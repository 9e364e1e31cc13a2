package api

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/impersonation"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/stall"
)

// ServeHTTP serves every request of the API.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		growStack()
	}
	w, finish := stall.Guard(w)
	defer finish()
	x := begin(w, r)
	defer x.end(s.cfg.Meter)
	defer s.recovered(x, r)
	if open := s.open.handler(r.URL.Path); open != nil && !s.cfg.needsCredentials(r.URL.Path) {
		s.serveOpen(x, r, open)
	} else if !s.rejectIfStarting(x, r) {
		s.serveProtected(x, r)
	}
	if x.watch != nil {
		x.watch()
	}
}

// serveOpen serves a path that needs no credentials.
func (s *Server) serveOpen(x *responseWriter, r *http.Request, open http.HandlerFunc) {
	info := RequestInfo{Path: r.URL.Path, Verb: strings.ToLower(r.Method)}
	x.countIn(s.cfg.Meter.Series(traffic(r, info, nil)))
	s.startAudit(x, r, info.attributes(auth.User{Name: auth.Anonymous}), false)
	if s.validTimeout(x, r, r.URL.Query()) {
		open(x, r)
	}
}

// serveProtected authenticates and authorizes a request, and then serves it.
func (s *Server) serveProtected(x *responseWriter, r *http.Request) {
	info := ParseRequest(r.Method, r.URL)
	// Until the server has caught up, it may lack the user's account or role. A 401 or 403 could then be wrong, so the
	// client gets notCaughtUp instead.
	notCaughtUp := s.cfg.Start.checkCaughtUp(r.Context(), 0)

	sender, forwarded, err := s.identify(r)
	if err != nil {
		s.startAudit(x, r, info.attributes(auth.User{}), false)
		x.audit.authenticationFailed()
		if notCaughtUp != nil {
			err = notCaughtUp
		}
		s.out.fail(x, r, err)
		return
	}

	t := traffic(r, info, s.cfg.Kinds.ByResource(info.gvr()))
	route := s.routeOf(info)
	t.LongRunning = t.LongRunning || route != nil && route.Kind != routes.Call
	x.countIn(s.cfg.Meter.Series(t))
	attributes := info.attributes(sender.User)
	s.startAudit(x, r, attributes, forwarded)
	user, err := s.authorize(x, r, attributes, forwarded)
	if err != nil {
		if notCaughtUp != nil {
			err = notCaughtUp
		}
		s.out.fail(x, r, err)
		return
	}

	r = s.markAdministrator(r, user)
	s.log.Debug("request", "id", x.id, "user", user.Name, "verb", info.Verb, "path", info.Path)
	// Each handler below sends its own error responses.
	if open := s.open.handler(r.URL.Path); open != nil {
		open(x, r)
		return
	}
	if s.front.handles(info) {
		s.proxy(x, &request{http: r, info: info, user: user, query: r.URL.Query(), id: x.id})
		return
	}
	if route == nil && !info.ResourceRequest {
		s.withSeat(s.bounds.reads, x, r, user, info, func() { s.serveNonResource(x, r) })
		return
	}
	authorized := &request{http: r, info: info, user: user, impersonator: sender.Impersonator, series: x.series, id: x.id}
	if sender.User.Name != user.Name {
		authorized.impersonator = sender.User.Name
	}
	if route != nil {
		s.serveRoute(x, authorized, route, forwarded)
		return
	}
	authorized.query = r.URL.Query()
	s.serveResource(x, authorized, forwarded)
}

// authorize applies any impersonation and authorizes the request. It returns the user that the request runs as.
func (s *Server) authorize(x *responseWriter, r *http.Request, a auth.Attributes, forwarded bool) (auth.User, error) {
	if !forwarded { // the forwarding server has already applied any impersonation
		var err error
		if a.User, err = s.actingAs(x, r, a); err != nil {
			return a.User, err
		}
	}
	ok, reason := s.cfg.Authz.Authorize(r.Context(), a)
	x.audit.authorized(ok, reason)
	if !ok && s.cfg.Denied != nil {
		s.cfg.Denied(a)
	}
	if !ok {
		return a.User, errForbidden(a, reason)
	}
	return a.User, nil
}

// recovered turns a panic into 500 and keeps the server alive.
func (s *Server) recovered(x *responseWriter, r *http.Request) {
	p := recover()
	switch {
	case p == nil:
	case p == http.ErrAbortHandler: // net/http's way to abort a response
		panic(http.ErrAbortHandler)
	default:
		s.log.Error("request panicked", "id", x.id, "method", r.Method, "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
		x.audit.panicked()
		s.out.fail(x, r, statusError(http.StatusInternalServerError, "InternalError",
			"this request caused an error on the server; search the server's log for %s", x.id))
	}
}

// serveNonResource serves discovery and OpenAPI.
func (s *Server) serveNonResource(w http.ResponseWriter, r *http.Request) {
	if !s.validTimeout(w, r, r.URL.Query()) {
		return
	}
	p := r.URL.Path
	switch {
	case s.cfg.Discovery != nil && (under(p, "/api") || under(p, "/apis")):
		s.cfg.Discovery.ServeHTTP(w, r)
	case s.cfg.OpenAPI != nil && under(p, "/openapi"):
		s.cfg.OpenAPI.ServeHTTP(w, r)
	default:
		s.rejectUnrouted(w, r)
	}
}

func under(path, root string) bool { return path == root || strings.HasPrefix(path, root+"/") }

// serveResource finds the kind and subresource of a request and serves it.
func (s *Server) serveResource(w *responseWriter, r *request, forwarded bool) {
	// If serveAgents returns true, it has responded, possibly with an error.
	if s.serveAgents(w, r) {
		return
	}
	err := s.locateCurrent(w, r)
	if err != nil && s.front.handles(r.info) { // this server has only now learned of the APIService
		s.proxy(w, r)
		return
	}
	if r.kind == nil && s.cfg.UnknownResource != nil {
		s.cfg.UnknownResource(r.user, r.info.gvr())
	}
	if err == nil && r.http.Method == http.MethodHead && endless(r) && !proxies(r) {
		err = errMethod(r.resource(), "head") // it would never end, and the client would see no event
	}
	if err != nil {
		s.out.fail(w, r.http, err)
		return
	}
	w.audit.located(r)
	if streams(r) || r.info.write() {
		r.caller = &caller{request: r, w: w, forwarded: forwarded}
	}
	if !streams(r) {
		r.http.Body = http.MaxBytesReader(w.ResponseWriter, r.http.Body, maxBody)
	}
	// validTimeout and the handlers below send their own error responses. reports.wait only delays a write, which goes
	// ahead even if the wait times out.
	if !endless(r) && !s.validTimeout(w, r.http, r.query) {
		return
	}
	switch {
	case streams(r):
		s.serveCountedStream(w, r, func() { s.connects.serve(w, r) })
	case r.info.Verb == "watch":
		s.deferWatch(w, r, func() { s.watches.serve(w, r) })
	case r.kind.Computed:
		s.withSeat(s.bounds.reads, w, r.http, r.user, r.info, func() { s.computed.serve(w, r) })
	case r.isReview():
		s.withSeat(s.bounds.reads, w, r.http, r.user, r.info, func() { s.reviews.serve(w, r) })
	case r.info.write() && forwarded:
		s.bounds.reports.wait(r)
		s.writes.serve(w, r, true)
	case r.info.write():
		s.bounds.reports.wait(r) // wait before taking a seat, because a Lease may need it
		s.withSeat(s.bounds.writes, w, r.http, r.user, r.info, func() { s.writes.serve(w, r, false) })
	default:
		s.withSeat(s.bounds.reads, w, r.http, r.user, r.info, func() { s.read(w, r) })
	}
}

// proxy passes a request on to another API server. It takes no seat, so a hanging server holds up only its own requests.
func (s *Server) proxy(w *responseWriter, r *request) {
	if longRunning(r) || s.validTimeout(w, r.http, r.query) {
		s.serveCountedStream(w, r, func() { s.front.serve(w, r) })
	}
}

// validTimeout reports whether the timeout parameter is valid or absent. Otherwise it answers with 400.
func (s *Server) validTimeout(w http.ResponseWriter, r *http.Request, q url.Values) bool {
	err := checkTimeout(q)
	if err != nil {
		s.out.fail(w, r, err)
	}
	return err == nil
}

// endless reports whether the response may go on for as long as the client wants.
func endless(r *request) bool { return streams(r) || r.info.Verb == "watch" }

// read serves a get or a list. It sends any error to the client, and ignores a failed write.
func (s *Server) read(w http.ResponseWriter, r *request) {
	ctx, cancel := context.WithTimeout(r.http.Context(), s.timeout.of(r.query))
	defer cancel()
	handle := s.reader.get
	if r.info.Verb == "list" {
		handle = s.reader.list
	}
	res, err := handle(ctx, r)
	if err != nil {
		s.out.fail(w, r.http, err)
		return
	}
	// A node may get an object that does not exist, and the object may have been created since that was authorized.
	if r.info.Verb == "get" && r.user.In(auth.NodesGroup) {
		attributes := r.info.attributes(r.user)
		if allowed, reason := s.cfg.Authz.Authorize(ctx, attributes); !allowed {
			s.out.fail(w, r.http, errForbidden(attributes, reason))
			return
		}
	}
	s.out.send(w, r, res)
}

// locate finds the kind and subresource of the URL, and checks that they support the verb.
func (s *Server) locate(r *request) error {
	i := r.info
	r.kind = s.cfg.Kinds.ByResource(i.gvr())
	if r.kind == nil || i.Verb == "proxy" {
		return errNoRoute()
	}
	if i.extra && !r.kind.Subresources[i.Subresource].Beneath {
		return errNoRoute()
	}

	named := i.Name != "" && !i.collectionVerb()
	// A Namespace object belongs to itself and to no other namespace. Rights in one namespace must not reach another
	// Namespace through the path.
	self := r.kind.Resource == "namespaces" && r.kind.GVK.Group == "" && i.Namespace == i.Name
	unexpectedNamespace := !r.kind.Namespaced && !self && i.Namespace != ""
	missingNamespace := r.kind.Namespaced && i.Namespace == "" && named
	switch {
	case unexpectedNamespace, missingNamespace:
		return errNoRoute()
	case i.Verb == "" && (r.http.Method != http.MethodOptions || !r.kind.Subresources[i.Subresource].Beneath):
		// OPTIONS has no verb, and only proxies take it. As in Kubernetes, only a rule for all verbs authorizes it.
		return errMethod(r.resource(), strings.ToLower(r.http.Method))
	}

	if i.Subresource != "" {
		sub, ok := r.kind.Subresources[i.Subresource]
		if !ok {
			return errNoRoute()
		}
		r.sub = &sub
		if !subresourceSupportsVerb(r, named) {
			return errMethod(r.resource(), i.Verb)
		}
		return nil
	}
	if !kindSupportsVerb(r, named) {
		return errMethod(r.resource(), i.Verb)
	}
	return nil
}

// kindSupportsVerb reports whether the request's kind supports its verb. named says whether the path names an object.
func kindSupportsVerb(r *request, named bool) bool {
	verb := r.info.Verb
	if r.kind.ReviewOnly && verb != "create" {
		return false
	}
	if r.kind.Computed && verb != "get" && verb != "list" {
		return false
	}
	acrossNamespaces := r.kind.Namespaced && r.info.Namespace == ""
	switch verb {
	case "get", "update", "patch", "delete":
		return named
	case "create":
		return !named && !acrossNamespaces
	case "deletecollection":
		return !acrossNamespaces
	case "list", "watch":
		return true
	}
	return false
}

// subresourceSupportsVerb is like kindSupportsVerb, for a subresource.
func subresourceSupportsVerb(r *request, named bool) bool {
	switch {
	case !named:
		return false
	case streams(r):
		return true
	}
	switch r.info.Verb {
	case "get":
		return r.sub.Get != nil
	case "update":
		return r.sub.Update != nil
	case "patch": // needs an existing object
		return r.sub.Get != nil && r.sub.Update != nil
	case "create":
		return r.sub.Create != nil || r.sub.ReviewOnly || r.sub.Evicts
	}
	return false
}

// identify finds out on whose behalf the request is made, and whether another server has forwarded it. Any failure to
// authenticate is logged, and returned as Unauthorized.
func (s *Server) identify(r *http.Request) (sender forward.Caller, forwarded bool, err error) {
	user, err := s.cfg.Auth.Authenticate(r)
	if err != nil {
		s.log.Debug("authentication failed", "path", r.URL.Path, "error", err)
		if !apierrors.IsUnauthorized(err) { // only this kind of error is meant for the client
			err = apierrors.NewUnauthorized("Unauthorized")
		}
		return sender, false, err
	}
	if user.Name == auth.Anonymous && s.cfg.needsCredentials(r.URL.Path) {
		return sender, false, apierrors.NewUnauthorized("Unauthorized")
	}
	if len(r.Header.Values(forward.HeaderUser)) == 0 || !fromServer(r, user) {
		return forward.Caller{User: user}, false, nil
	}
	sender = forward.CallerOf(r.Header)
	if sender.User.Name == "" { // the request must not run with the forwarding server's rights
		return sender, false, apierrors.NewUnauthorized("Unauthorized")
	}
	return sender, true, nil
}

// actingAs returns the user that the request runs as. That is its sender, a.User, unless the sender impersonates another
// user.
func (s *Server) actingAs(x *responseWriter, r *http.Request, a auth.Attributes) (auth.User, error) {
	target, err := impersonation.Wanted(r.Header)
	switch {
	case err != nil:
		return auth.User{}, badRequest("%v", err)
	case target == nil:
		return a.User, nil
	}
	user, err := impersonation.New(s.cfg.Authz).As(r.Context(), a, *target)
	var denied *impersonation.Refusal
	if errors.As(err, &denied) {
		return auth.User{}, errForbidden(denied.Attributes, denied.Reason)
	}
	if err != nil {
		return auth.User{}, err
	}
	s.log.Debug("impersonation", "id", x.id, "sender", a.User.Name, "user", user.Name, "groups", user.Groups)
	x.audit.impersonated(user)
	return user, nil
}
