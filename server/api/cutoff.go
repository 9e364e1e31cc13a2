package api

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/sleep"
)

// A server is cut off after it has found no leader in cutOffChecks checks in a row. That is longer than an election.
const (
	cutOffChecks   = 5
	cutOffInterval = time.Second
)

// CutOff sends agents away from a server that has no leader. Such a server learns of no change, so its watches would be silent.
// It ends the watches of agents, and answers new watches with 503, at which an agent tries its next server.
// The zero value sends no agent away.
type CutOff struct {
	connected atomic.Pointer[context.Context] // ends when the server is cut off
}

// Run follows the leadership until ctx ends.
func (c *CutOff) Run(ctx context.Context, leadership Leadership) {
	for ctx.Err() == nil {
		connected, cutOff := context.WithCancel(context.Background())
		c.connected.Store(&connected)
		for missed := 0; missed < cutOffChecks && sleep.For(ctx, cutOffInterval); {
			missed++
			if hasLeader(leadership) {
				missed = 0
			}
		}
		cutOff()
		for !hasLeader(leadership) && sleep.For(ctx, cutOffInterval/10) {
		}
	}
}

func hasLeader(l Leadership) bool {
	name, _, self := l.Leader()
	return self || name != ""
}

var errCutOff = &apierrors.StatusError{ErrStatus: unavailable("this server has no leader: use another server")}

// watching is like streaming, for a watch or a feed, and returns before it begins. A server holds tens of thousands, and
// without the callers' frames each needs half the stack.
func (s *Server) watching(w *responseWriter, r *request, serve func()) {
	w.watch = func() { s.watchWhileConnected(w, r, serve) }
}

// watchWhileConnected may replace r.http.
func (s *Server) watchWhileConnected(w http.ResponseWriter, r *request, serve func()) {
	connected := s.cfg.CutOff.connected.Load()
	if _, agent := r.user.NodeName(); agent && connected != nil {
		if (*connected).Err() != nil {
			s.out.fail(w, r.http, errCutOff)
			return
		}
		ctx, cancel := context.WithCancel(r.http.Context())
		defer cancel()
		defer context.AfterFunc(*connected, cancel)()
		r.http = r.http.WithContext(ctx)
	}
	s.streaming(w, r, serve)
}
