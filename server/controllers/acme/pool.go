package acme

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
)

const (
	// maxAttempts is how many certificates are worked on at once. One namespace gets half of these places.
	maxAttempts          = 20
	maxNamespaceAttempts = maxAttempts / 2
	// maxSharedPause bounds how long one certificate's Retry-After delays the others. The CA does not say whether a limit
	// is the account's or a domain's.
	maxSharedPause = time.Minute
)

// pool runs attempts beside the loop. Only the loop calls its methods.
type pool struct {
	running     map[fsm.Key]*runningAttempt
	pausedUntil time.Time
	wg          sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	ended map[fsm.Key]error
	wake  context.CancelFunc
}

type runningAttempt struct {
	attempt *attempt
	cancel  context.CancelFunc
}

func newPool() *pool {
	return &pool{running: map[fsm.Key]*runningAttempt{}, ended: map[fsm.Key]error{}, wake: func() {}}
}

// admits reports whether an order for the hosts may start. Two orders for one host would disturb each other's challenge.
func (s *pool) admits(namespace string, hosts []string) bool {
	if len(s.running) >= maxAttempts {
		return false
	}
	own := 0
	for _, run := range s.running {
		if run.attempt.wanted.secret.Namespace == namespace {
			own++
		}
		if slices.ContainsFunc(hosts, func(host string) bool { return slices.Contains(run.attempt.hosts, host) }) {
			return false
		}
	}
	return own < maxNamespaceAttempts
}

func (s *pool) start(ctx context.Context, key fsm.Key, a *attempt) {
	ctx, cancel := context.WithCancel(ctx)
	s.running[key] = &runningAttempt{a, cancel}
	s.wg.Go(func() {
		defer cancel()
		err := a.run(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended[key] = err
		s.wake()
	})
}

// nextEnd returns a context that ends with the next attempt, or with the next call.
func (s *pool) nextEnd(ctx context.Context) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wake()
	ctx, s.wake = context.WithCancel(ctx)
	return ctx
}

// collect returns the results of the attempts that have ended, and frees their places.
func (s *pool) collect(now time.Time) map[fsm.Key]error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended := s.ended
	s.ended = map[fsm.Key]error{}
	for key := range ended {
		if last := &s.running[key].attempt.reply; last.limited() {
			s.pausedUntil = latest(s.pausedUntil, earliest(last.retryAfter, now.Add(maxSharedPause)))
		}
		delete(s.running, key)
	}
	return ended
}

// stop cancels all attempts and waits for them.
func (s *pool) stop() {
	for _, run := range s.running {
		run.cancel()
	}
	s.wg.Wait()
}
