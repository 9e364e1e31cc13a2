package api

import (
	"context"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/forward"
)

// catchUpWait is how long a request waits for a starting server. It covers an ordinary restart, and soon lets the client
// try another server.
const catchUpWait = 500 * time.Millisecond

// Start keeps clients away from a server that has not caught up since its start. Such a server would list, watch,
// authenticate and authorize from an old or empty state. The zero value keeps no client away.
// The routes that are marked as early are served regardless.
type Start struct {
	// CaughtUp returns an error with the reason until the server has caught up once. It may wait until ctx ends.
	CaughtUp func(ctx context.Context) error
}

// checkCaughtUp waits up to wait for the server to catch up. If it has not, it returns the error for the client.
func (s Start) checkCaughtUp(ctx context.Context, wait time.Duration) error {
	if s.CaughtUp == nil {
		return nil
	}
	// With a canceled context, CaughtUp checks without waiting. An error only means "not yet", so wait and ask again.
	err := s.CaughtUp(canceledContext)
	if err != nil && wait > 0 {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		err = s.CaughtUp(ctx)
	}
	if isOutage(err) {
		return err
	}
	if err != nil {
		return &apierrors.StatusError{ErrStatus: unavailable(err.Error())}
	}
	return nil
}

// canceledContext is a context that is already canceled, for asking without waiting.
var canceledContext = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// rejectIfStarting rejects r and returns true if the server has not caught up, even after a short wait, and r cannot be
// served before that.
func (s *Server) rejectIfStarting(w http.ResponseWriter, r *http.Request) bool {
	if s.cfg.Start.checkCaughtUp(r.Context(), 0) == nil || s.servedEarly(r) {
		return false
	}
	err := s.cfg.Start.checkCaughtUp(r.Context(), catchUpWait)
	if err != nil {
		rejectEarly(s.out, w, r, err)
	}
	return err != nil
}

// servedEarly reports whether r is served before the server has caught up. The request must still pass authorization.
func (s *Server) servedEarly(r *http.Request) bool {
	path := r.URL.Path
	if s.open.handler(path) != nil {
		return true
	}
	route := s.cfg.Routes.Find(r.Method, path)
	if route == nil {
		return false
	}
	if route.Early {
		return true
	}
	// Other servers may make any call, because they ask each other for their state.
	if route.Kind != routes.Call || r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return false
	}
	return fromServer(r, auth.FromCertificate(r.TLS.PeerCertificates[0]))
}

// rejectEarly rejects a request that came before the server caught up. It marks the response to a forwarded request as
// undone, because a plain 503 would promise that no earlier attempt was applied.
func rejectEarly(out *responder, w http.ResponseWriter, r *http.Request, err error) {
	if r.Header.Get(forward.HeaderUser) != "" {
		w.Header().Set(forward.HeaderUndone, undoneNotLeader)
	}
	if isOutage(err) { // kubectl hides the message of a failed discovery, but it prints warnings
		w.Header().Add("Warning", warning(err.Error()))
	}
	out.fail(w, r, err)
}

// Opening returns the handler for a server that has no state yet. It reports the server as alive but not ready, and
// responds to all other requests with 503 and the reason from cfg.Start. It requires cfg.Start, and also uses
// NeedsCredentials, Version and Log.
func Opening(cfg Config) http.Handler {
	cfg = cfg.withDefaults()
	out := &responder{log: cfg.Log, now: cfg.Now, timeout: requestTimeout(cfg.RequestTimeout)}
	open := &openPaths{start: cfg.Start, release: cfg.Version, out: out}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if serve := open.handler(r.URL.Path); serve != nil && !cfg.needsCredentials(r.URL.Path) {
			serve(w, r)
			return
		}
		rejectEarly(out, w, r, cfg.Start.checkCaughtUp(r.Context(), 0))
	})
}
