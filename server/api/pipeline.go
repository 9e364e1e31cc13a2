package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"runtime/debug"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/impersonation"
)

// ServeHTTP answers every request of the API.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		growStack()
	}
	x := begin(w, r)
	defer x.end(s.cfg.Meter)
	defer s.recovered(x, r)
	if open := s.open.handler(r.URL.Path); open != nil && !s.cfg.needsCredentials(r.URL.Path) {
		s.unguarded(x, r, open)
	} else if !s.holdsBack(x, r) {
		s.guarded(x, r)
	}
	if x.watch != nil {
		x.watch()
	}
}

// unguarded serves a path that needs no credentials.
func (s *Server) unguarded(x *responseWriter, r *http.Request, open http.HandlerFunc) {
	info := RequestInfo{Path: r.URL.Path, Verb: strings.ToLower(r.Method)}
	x.is(s.cfg.Meter.Series(traffic(r, info, nil)))
	s.audited(x, r, info.attributes(auth.User{Name: auth.Anonymous}), false)
	if s.validTimeout(x, r, r.URL.Query()) {
		open(x, r)
	}
}

// guarded authenticates and authorizes a request, and then serves it.
func (s *Server) guarded(x *responseWriter, r *http.Request) {
	info := ParseRequest(r.Method, r.URL)
	behind := s.cfg.Start.behind(r.Context(), 0) // an old state may lack the user's account or role
	user, forwarded, err := s.identify(r)
	if err != nil {
		s.audited(x, r, info.attributes(auth.User{}), false)
		x.audit.unknown()
		s.out.fail(x, r, cmp.Or(behind, err))
		return
	}
	t := traffic(r, info, s.cfg.Kinds.ByResource(info.gvr()))
	stream := s.stream(info)
	t.LongRunning = t.LongRunning || stream != nil
	x.is(s.cfg.Meter.Series(t))
	attributes := info.attributes(user)
	s.audited(x, r, attributes, forwarded)
	user, err = s.permitted(x, r, attributes, forwarded)
	if err != nil {
		s.out.fail(x, r, cmp.Or(behind, err))
		return
	}
	s.log.Debug("request", "id", x.id, "user", user.Name, "verb", info.Verb, "path", info.Path)
	if open := s.open.handler(r.URL.Path); open != nil {
		open(x, r)
		return
	}
	if s.front.takes(info) {
		s.proxy(x, &request{http: r, info: info, user: user, query: r.URL.Query(), id: x.id})
		return
	}
	if stream != nil {
		feed := &request{http: r, user: user}
		serve := func() { stream(x, feed.http, user) }
		if slices.Contains(s.cfg.Finite, info.Path) {
			s.streaming(x, feed, serve)
		} else {
			s.watching(x, feed, serve)
		}
		return
	}
	if !info.ResourceRequest {
		s.within(s.bounds.reads, x, r, user, info, func() { s.nonResource(x, r) })
		return
	}
	s.resource(x, &request{http: r, info: info, user: user, query: r.URL.Query(), series: x.series, id: x.id}, forwarded)
}

// permitted returns the user that a request is made for, if that may make it.
func (s *Server) permitted(x *responseWriter, r *http.Request, a auth.Attributes, forwarded bool) (auth.User, error) {
	if !forwarded { // the forwarding server has already applied any impersonation
		var err error
		if a.User, err = s.actingAs(x, r, a); err != nil {
			return a.User, err
		}
	}
	ok, reason := s.cfg.Authz.Authorize(r.Context(), a)
	x.audit.authorized(ok, reason)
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
	case p == http.ErrAbortHandler: // the way to break off a stream
		panic(http.ErrAbortHandler)
	default:
		s.log.Error("request panicked", "id", x.id, "method", r.Method, "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
		x.audit.panicked()
		s.out.fail(x, r, statusError(http.StatusInternalServerError, "InternalError",
			"this request caused an error on the server; its log has the details under %s", x.id))
	}
}

// nonResource serves discovery, OpenAPI and the extra handlers.
func (s *Server) nonResource(w http.ResponseWriter, r *http.Request) {
	if !s.validTimeout(w, r, r.URL.Query()) {
		return
	}
	p := r.URL.Path
	extra := s.extra(p)
	switch {
	case extra != nil:
		extra.ServeHTTP(w, r)
	case s.cfg.Discovery != nil && (under(p, "/api") || under(p, "/apis")):
		s.cfg.Discovery.ServeHTTP(w, r)
	case s.cfg.OpenAPI != nil && under(p, "/openapi"):
		s.cfg.OpenAPI.ServeHTTP(w, r)
	default:
		s.out.fail(w, r, errNoRoute())
	}
}

// extra returns the handler with the longest prefix of path, or nil.
func (s *Server) extra(path string) http.Handler {
	longest := ""
	for prefix := range s.cfg.Extra {
		if strings.HasPrefix(path, prefix) && len(prefix) > len(longest) {
			longest = prefix
		}
	}
	return s.cfg.Extra[longest]
}

// stream returns the request's handler among the Streams, or nil.
func (s *Server) stream(info RequestInfo) func(http.ResponseWriter, *http.Request, auth.User) {
	if info.ResourceRequest {
		return nil
	}
	for path, serve := range s.cfg.Streams {
		if path == info.Path || strings.HasSuffix(path, "/") && strings.HasPrefix(info.Path, path) {
			return serve
		}
	}
	return nil
}

func under(path, root string) bool { return path == root || strings.HasPrefix(path, root+"/") }

// resource finds the kind and subresource of a request and serves it.
func (s *Server) resource(w *responseWriter, r *request, forwarded bool) {
	if s.serveAgents(w, r) {
		return
	}
	err := s.locateCurrent(w, r)
	if err != nil && s.front.takes(r.info) { // this server has only now learned of the APIService
		s.proxy(w, r)
		return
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
	if !endless(r) && !s.validTimeout(w, r.http, r.query) {
		return
	}
	switch {
	case streams(r):
		s.streaming(w, r, func() { s.connects.serve(w, r) })
	case r.info.Verb == "watch":
		s.watching(w, r, func() { s.watches.serve(w, r) })
	case r.kind.Computed:
		s.within(s.bounds.reads, w, r.http, r.user, r.info, func() { s.computed.serve(w, r) })
	case r.isReview():
		s.within(s.bounds.reads, w, r.http, r.user, r.info, func() { s.reviews.serve(w, r) })
	case r.info.write() && forwarded:
		s.bounds.reports.wait(r)
		s.forwarder.serve(w, r, true)
	case r.info.write():
		s.bounds.reports.wait(r) // without a seat, which a Lease may need
		s.within(s.bounds.writes, w, r.http, r.user, r.info, func() { s.forwarder.serve(w, r, false) })
	default:
		s.within(s.bounds.reads, w, r.http, r.user, r.info, func() { s.read(w, r) })
	}
}

// proxy passes a request on to another API server. It takes no seat, so a hanging server holds up only its own requests.
func (s *Server) proxy(w *responseWriter, r *request) {
	if longRunning(r) || s.validTimeout(w, r.http, r.query) {
		s.streaming(w, r, func() { s.front.serve(w, r) })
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

// endless reports whether the answer may go on for as long as the client wants.
func endless(r *request) bool { return streams(r) || r.info.Verb == "watch" }

// read serves a get or a list.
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
	s.out.send(w, r, res)
}

// locate finds the kind and subresource of the URL, and checks that they support the verb.
func (s *Server) locate(r *request) error {
	i := r.info
	r.kind = s.cfg.Kinds.ByResource(i.gvr())
	if r.kind == nil || i.extra && !r.kind.Subresources[i.Subresource].Beneath || i.Verb == "proxy" {
		return errNoRoute()
	}
	named := i.Name != "" && !i.collectionVerb()
	// A Namespace object belongs to itself and to no other namespace. Rights in one namespace must not reach another Namespace
	// through the path.
	self := r.kind.Resource == "namespaces" && r.kind.GVK.Group == "" && i.Namespace == i.Name
	switch {
	case !r.kind.Namespaced && !self && i.Namespace != "", r.kind.Namespaced && i.Namespace == "" && named:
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
		if !subVerb(r, named) {
			return errMethod(r.resource(), i.Verb)
		}
		return nil
	}
	if r.kind.ReviewOnly && i.Verb != "create" || r.kind.Computed && i.Verb != "get" && i.Verb != "list" {
		return errMethod(r.resource(), i.Verb)
	}
	ok := map[string]bool{
		"get": named, "update": named, "patch": named, "delete": named,
		"create": !named && (!r.kind.Namespaced || i.Namespace != ""),
		"list":   true, "watch": true, "deletecollection": !r.kind.Namespaced || i.Namespace != "",
	}
	if !ok[i.Verb] {
		return errMethod(r.resource(), i.Verb)
	}
	return nil
}

func subVerb(r *request, named bool) bool {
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

// identify finds out on whose behalf the request is made, and whether another server has forwarded it.
func (s *Server) identify(r *http.Request) (user auth.User, forwarded bool, err error) {
	user, err = s.cfg.Auth.Authenticate(r)
	if err != nil {
		s.log.Debug("authentication failed", "path", r.URL.Path, "error", err)
		if !apierrors.IsUnauthorized(err) { // only this kind of error is meant for the client
			err = apierrors.NewUnauthorized("Unauthorized")
		}
		return user, false, err
	}
	if user.Name == auth.Anonymous && s.cfg.needsCredentials(r.URL.Path) {
		return user, false, apierrors.NewUnauthorized("Unauthorized")
	}
	if len(r.Header.Values(headerUser)) == 0 || !fromServer(r, user) {
		return user, false, nil
	}
	user = remoteUser(r.Header)
	if user.Name == "" { // the request must not run with the forwarding server's rights
		return user, false, apierrors.NewUnauthorized("Unauthorized")
	}
	return user, true, nil
}

// actingAs is the user that a request of a, which tells its sender, is made for.
func (s *Server) actingAs(x *responseWriter, r *http.Request, a auth.Attributes) (auth.User, error) {
	wanted, err := impersonation.Wanted(r.Header)
	switch {
	case err != nil:
		return auth.User{}, badRequest("%v", err)
	case wanted == nil:
		return a.User, nil
	}
	user, err := impersonation.New(s.cfg.Authz).As(r.Context(), a, *wanted)
	var refusal *impersonation.Refusal
	if errors.As(err, &refusal) {
		return auth.User{}, errForbidden(refusal.Attributes, refusal.Reason)
	}
	if err != nil {
		return auth.User{}, err
	}
	s.log.Debug("impersonation", "id", x.id, "sender", a.User.Name, "user", user.Name, "groups", user.Groups)
	x.audit.impersonated(user)
	return user, nil
}
