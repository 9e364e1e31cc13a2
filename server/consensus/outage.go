package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// timeoutsPerElection bounds the length of an election. A follower needs up to three timeouts to notice that the leader has
	// gone, and each round of votes takes up to two.
	timeoutsPerElection = 8
	// outageWait is how long a request waits during an outage. It covers the election that follows the return of a server.
	outageWait = 2 * time.Second
	// outagePoll is how often a server without a leader counts the time, and how often a waiting read checks whether to give up.
	outagePoll = 250 * time.Millisecond
)

// OutageError means that this server has had no leader for longer than any election takes. Nothing was applied.
type OutageError struct{ Duration time.Duration }

func (e *OutageError) Error() string {
	return fmt.Sprintf("this server has had no leader for %s, so it probably cannot reach a quorum of the servers; "+
		"an administrator can run holt status to see which of them are down", e.Duration.Round(time.Second))
}

// Is makes errors.Is(err, ErrNoQuorum) true.
func (e *OutageError) Is(target error) bool { return target == ErrNoQuorum }

// Outage lets the API recognize the error without importing this package.
func (e *OutageError) Outage() bool { return true }

// Outage returns an *OutageError if this server has had no leader for longer than any election takes, and otherwise nil.
func (s *Server) Outage() error { return s.outages.current() }

// LeaderOverdue returns nil while a client's request should keep waiting for a leader, given when it began to wait.
// A request waits for Timing.Request, or for longer if the election timeouts are long. During an outage it waits only briefly,
// and the error is an *OutageError.
func (s *Server) LeaderOverdue(began time.Time) error { return s.outages.overdue(began) }

// LinearizeForClient is like Linearize, but it gives up when LeaderOverdue does, however much time ctx has left.
func (s *Server) LinearizeForClient(ctx context.Context) error {
	began := time.Now()
	ctx, cancel := s.life.untilClosed(ctx)
	defer cancel(nil)
	// Nearly all reads finish before this timer fires, so they need no goroutine.
	watcher := time.AfterFunc(outagePoll, func() {
		for {
			if overdue := s.outages.overdue(began); overdue != nil {
				// This makes catchUp fail with overdue as its cause, and ends this loop too.
				cancel(overdue)
			}
			if !sleep.For(ctx, outagePoll) {
				return
			}
		}
	})
	defer watcher.Stop()

	err := s.reads.catchUp(ctx)
	if outage, ok := errors.AsType[*OutageError](err); ok {
		return outage
	}
	return err
}

// outageMeter distinguishes an outage from an election.
type outageMeter struct {
	leadership *leadership
	timers     *timers
	// leaderless is the time.Duration for which this server has been without a leader.
	leaderless atomic.Int64
}

// loop runs until the server closes. It counts ticks instead of reading the clock, because a server that was frozen has had no
// chance to elect a leader in that time.
func (m *outageMeter) loop() {
	life := m.leadership.life.ctx
	for life.Err() == nil {
		changed := m.leadership.changed.wait()
		if m.leadership.leaderless() {
			if sleep.For(life, outagePoll) {
				m.leaderless.Add(int64(outagePoll))
			}
			continue
		}
		m.leaderless.Store(0)
		select {
		case <-changed:
		case <-life.Done():
		}
	}
}

// longestElection returns how long an election can take. It grows with the timeouts.
func (m *outageMeter) longestElection() time.Duration {
	timing := m.timers.current()
	return max(timing.Request, timeoutsPerElection*timing.Election)
}

func (m *outageMeter) current() error {
	leaderless := time.Duration(m.leaderless.Load())
	if leaderless == 0 || leaderless < m.longestElection() || !m.leadership.leaderless() {
		return nil
	}
	return &OutageError{Duration: leaderless}
}

func (m *outageMeter) overdue(began time.Time) error {
	waited := time.Since(began)
	if outage := m.current(); outage != nil && waited >= outageWait {
		return outage
	}
	// The extra time lets a request that came at the very start of an outage get the outage's error.
	if waited >= m.longestElection()+outageWait {
		return fmt.Errorf("gave up after %s", waited.Round(time.Second))
	}
	return nil
}
