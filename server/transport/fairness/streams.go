package fairness

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// ErrEvicted is the cause with which the context of an evicted stream is canceled. It is meant for the stream's client.
var ErrEvicted = errors.New("the server closed this stream to make room for another client, because your user or namespace " +
	"had more than its share of the open streams; close some of them and try again")

// Streams limits the number of open streams. A stream may never give its seat back, so a newcomer does not wait. If it is below
// its fair share, it takes the seat of the newest stream of the tenant that has the most.
type Streams struct {
	mu     sync.Mutex
	ledger ledger // guarded by mu, as is the rest
	// closing counts the evicted streams that are still open, for example because their clients do not read.
	closing int
}

// NewStreams returns a Streams with no open stream.
func NewStreams(l Limits) *Streams { return &Streams{ledger: newLedger(l)} }

// Stream is the seat of one open stream.
type Stream struct {
	all     *Streams
	user    *account
	cancel  context.CancelCauseFunc
	evicted bool // guarded by the mu of all
}

// Open takes a seat, or fails with ErrBusy. The stream must end when the returned context is canceled.
func (s *Streams) Open(ctx context.Context, flow Flow) (context.Context, *Stream, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	user := s.ledger.account(flow)
	fits := s.ledger.fits(user, 1)
	mayEvict := user.held < s.ledger.limits.Share && s.closing < s.ledger.limits.Seats
	var loser *account
	if !fits && mayEvict {
		loser = s.ledger.mustYield(user, (*account).shared)
	}
	if !fits && loser == nil {
		s.ledger.forgetIfIdle(user)
		return nil, nil, ErrBusy
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stream := &Stream{all: s, user: user, cancel: cancel}
	user.streams = append(user.streams, stream)
	s.ledger.add(user, 1)
	if loser != nil {
		newest := loser.streams[len(loser.streams)-1]
		s.remove(newest)
		s.closing++
		newest.evicted = true
		newest.cancel(ErrEvicted)
	}
	return ctx, stream, nil
}

// remove frees the seat of a stream. The caller holds mu.
func (s *Streams) remove(stream *Stream) {
	user := stream.user
	i := slices.Index(user.streams, stream)
	user.streams = slices.Delete(user.streams, i, i+1)
	s.ledger.add(user, -1)
	s.ledger.forgetIfIdle(user)
}

// Close gives the seat back. It must be called once, also after an eviction.
func (s *Stream) Close() {
	s.cancel(nil)
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if s.evicted {
		s.all.closing--
		return
	}
	s.all.remove(s)
}

// Evicted reports whether ctx was canceled because its stream was evicted.
func Evicted(ctx context.Context) bool { return errors.Is(context.Cause(ctx), ErrEvicted) }
