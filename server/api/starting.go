package api

import (
	"context"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/auth"
)

// catchUpWait is how long a request waits for a starting server. It covers an ordinary restart, and soon lets the client
// try another server.
const catchUpWait = 500 * time.Millisecond

// Start keeps clients away from a server that has not caught up since its start. Such a server would list, watch,
// authenticate and authorize from an old or empty state. The zero value keeps no client away.
type Start struct {
	// CaughtUp fails with the reason until the server has caught up once. It may wait until ctx ends.
	CaughtUp func(ctx context.Context) error
	// Early lists the paths, with all paths below them, that are served before that. Other servers may use all of
	// Config.Extra.
	Early []string
}

// behind returns the answer for a client if the server has not caught up within wait, and otherwise nil.
func (s Start) behind(ctx context.Context, wait time.Duration) error {
	if s.CaughtUp == nil {
		return nil
	}
	err := s.CaughtUp(ended)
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

// ended is a context that allows no wait.
var ended = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// holdsBack answers r, and returns true, if r has to wait until the server has caught up.
func (s *Server) holdsBack(w http.ResponseWriter, r *http.Request) bool {
	if s.cfg.Start.behind(r.Context(), 0) == nil || s.early(r) {
		return false
	}
	err := s.cfg.Start.behind(r.Context(), catchUpWait)
	if err != nil {
		refuseEarly(s.out, w, r, err)
	}
	return err != nil
}

// early tells whether r is served before the server has caught up. The request must still pass authorization.
func (s *Server) early(r *http.Request) bool {
	path := r.URL.Path
	return s.open.handler(path) != nil || slices.ContainsFunc(s.cfg.Start.Early, func(root string) bool { return under(path, root) }) ||
		s.extra(path) != nil && r.TLS != nil && len(r.TLS.PeerCertificates) > 0 &&
			fromServer(r, auth.FromCertificate(r.TLS.PeerCertificates[0]))
}

// refuseEarly marks the answer to a forwarded write, because a plain 503 would promise that no earlier attempt was applied.
func refuseEarly(out *responder, w http.ResponseWriter, r *http.Request, err error) {
	if r.Header.Get(headerUser) != "" {
		w.Header().Set(headerUndone, undoneNotLeader)
	}
	if isOutage(err) { // kubectl hides the message of a failed discovery, but it prints warnings
		w.Header().Add("Warning", warning(err.Error()))
	}
	out.fail(w, r, err)
}

// Opening answers for a server that has no state yet: it is alive and not ready, and all else gets 503 with the reason
// of cfg.Start. Of cfg it needs Start, and uses NeedsCredentials, Version and Log.
func Opening(cfg Config) http.Handler {
	cfg = cfg.withDefaults()
	out := &responder{log: cfg.Log, now: cfg.Now, timeout: requestTimeout(cfg.RequestTimeout)}
	open := &openPaths{start: cfg.Start, release: cfg.Version, out: out}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if serve := open.handler(r.URL.Path); serve != nil && !cfg.needsCredentials(r.URL.Path) {
			serve(w, r)
			return
		}
		refuseEarly(out, w, r, cfg.Start.behind(r.Context(), 0))
	})
}
