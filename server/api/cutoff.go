package api

import (
	"context"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/transport/forward"
)

// A server is cut off after it has found no leader in cutOffChecks checks in a row. That is longer than an election.
const (
	cutOffChecks   = 5
	cutOffInterval = time.Second
)

// CutOff sends agents away from a server that has no leader. Such a server sees no changes, so its watches would stay
// silent. CutOff closes the agents' watches and rejects new ones with 503, which makes an agent try its next server. The
// zero value never sends an agent away.
type CutOff struct {
	connected atomic.Pointer[context.Context] // canceled when the server is cut off
}

// Run follows the leadership until ctx ends.
func (c *CutOff) Run(ctx context.Context, leadership forward.Leadership) {
	for ctx.Err() == nil {
		connected, cutOff := context.WithCancel(context.Background())
		c.connected.Store(&connected)
		missed := 0
		for missed < cutOffChecks && sleep.UntilBeat(ctx, cutOffInterval) {
			missed++
			if hasLeader(leadership) {
				missed = 0
			}
		}
		cutOff()
		for !hasLeader(leadership) {
			if !sleep.For(ctx, cutOffInterval/10) {
				break
			}
		}
	}
}

func hasLeader(l forward.Leadership) bool {
	name, _, self := l.Leader()
	return self || name != ""
}

var errCutOff = &apierrors.StatusError{ErrStatus: unavailable("this server has no leader; use another server")}

// deferWatch arranges for ServeHTTP to serve a watch or a feed after the routing functions have returned. A server holds
// tens of thousands of watches, and without those functions' frames each needs only half the stack.
func (s *Server) deferWatch(w *responseWriter, r *request, serve func()) {
	w.watch = func() { s.watchWhileConnected(w, r, serve) }
}

// watchWhileConnected serves a watch. For an agent, it replaces r.http with a request that is canceled when the server is
// cut off.
func (s *Server) watchWhileConnected(w *responseWriter, r *request, serve func()) {
	connected := s.cfg.CutOff.connected.Load()
	if _, agent := r.user.NodeName(); agent && connected != nil {
		if (*connected).Err() != nil {
			s.out.fail(w, r.http, errCutOff)
			return
		}
		ctx, cancel := context.WithCancel(r.http.Context())
		defer cancel()
		stop := context.AfterFunc(*connected, cancel)
		defer stop()
		r.http = r.http.WithContext(ctx)
	}
	s.serveCountedStream(w, r, serve)
}
