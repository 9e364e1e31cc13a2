package consensus

import (
	"context"
	"errors"
	"fmt"
)

// Settle returns the term in which this server leads, once the local store shows everything that leaders of earlier terms
// have committed. From then on, no proposal from an earlier term can still take effect. It waits once per term, and costs
// nothing afterwards. It fails with ErrNotLeader, ErrNoQuorum or ErrClosed.
func (s *Server) Settle(ctx context.Context) (term uint64, err error) {
	term = s.leadership.raft.CurrentTerm()
	if s.leadership.leads() && s.leadership.settled.Load() == term {
		return term, nil // the fast path avoids creating a context
	}
	ctx, cancel := s.leadership.life.bounded(ctx)
	defer cancel()
	term, err = s.leadership.settle(ctx)
	switch {
	case err == nil, errors.Is(err, ErrNotLeader), errors.Is(err, ErrClosed):
		return term, err
	case ctx.Err() != nil:
		return 0, noQuorum(ctx, err)
	}
	return 0, fmt.Errorf("%w: %w", ErrNoQuorum, err)
}
