package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/forward"
)

// bindRoutes returns the handler of each path in the table. It fails unless every route has a handler, and every handler a route.
func bindRoutes(table routes.Table, handlers map[string]forward.Handler) (map[string]forward.Handler, error) {
	bound := map[string]forward.Handler{}
	used := map[string]bool{}
	for _, route := range table {
		root := ""
		for path := range handlers {
			if under(route.Path, path) && len(path) > len(root) {
				root = path
			}
		}
		handler, found := handlers[root]
		if !found {
			return nil, fmt.Errorf("api: the route %s has no handler", route.Path)
		}
		if route.Place == routes.Named && handler.Locate == nil {
			return nil, fmt.Errorf("api: the route %s runs on a named machine, so its handler needs Locate", route.Path)
		}
		bound[route.Path] = handler
		used[root] = true
	}
	for path := range handlers {
		if !used[path] {
			return nil, fmt.Errorf("api: the handler of %s has no route; add a row to the table in server/routes", path)
		}
	}
	return bound, nil
}

// routeOf returns the request's row in the table of routes, or nil.
func (s *Server) routeOf(info RequestInfo) *routes.Route {
	if info.ResourceRequest {
		return nil
	}
	return s.cfg.Routes.Find(info.Verb, info.Path)
}

// serveRoute serves one of Holt's own routes, within the limit for its kind.
func (s *Server) serveRoute(w *responseWriter, r *request, route *routes.Route, forwarded bool) {
	call := forward.Call{
		Route:   route,
		Handler: s.handlers[route.Path],
		Caller:  r.forwardedCaller(),
		AuditID: r.id,
		// A server of v0.4.0 marks the requests that it forwards to a route, but does not name their caller.
		Forwarded: forwarded || r.user.Trusted && r.http.Header.Get(forward.HeaderForwarded) != "",
	}
	serve := func() { s.forwarder.Serve(w, r.http, call) }
	switch route.Kind {
	case routes.Call:
		if s.validTimeout(w, r.http, r.http.URL.Query()) {
			s.withSeat(s.bounds.reads, w, r.http, r.user, r.info, serve)
		}
	case routes.Stream:
		s.serveCountedStream(w, r, serve)
	case routes.Feed:
		s.deferWatch(w, r, serve)
	}
}

// rejectUnrouted responds to a request that matches no route: with 405 if only its method is wrong, and otherwise with 404.
func (s *Server) rejectUnrouted(w http.ResponseWriter, r *http.Request) {
	var methods []string
	for _, route := range s.cfg.Routes.At(r.URL.Path) {
		methods = append(methods, route.Method)
	}
	if len(methods) == 0 {
		s.out.fail(w, r, errNoRoute())
		return
	}
	slices.Sort(methods)
	w.Header().Set("Allow", strings.Join(methods, ", "))
	s.out.fail(w, r, statusError(http.StatusMethodNotAllowed, "MethodNotAllowed", "only %s is allowed on %s", strings.Join(methods, " or "), r.URL.Path))
}
