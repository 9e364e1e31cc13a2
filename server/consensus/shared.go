package consensus

import (
	"context"
	"sync"
)

// sharedCall lets many callers share the result of one call. Unlike with singleflight, a caller only gets the result of a
// call that began after the caller arrived, so an answer is never older than its question.
type sharedCall[T any] struct {
	call  func() (T, error) // has its own deadline
	spawn func(func()) bool // starts a goroutine that the owner waits for, or returns false

	mu      sync.Mutex
	running bool             // guarded by mu
	waiting []chan result[T] // guarded by mu; each channel has a buffer of one
}

type result[T any] struct {
	value T
	err   error
}

// do returns the result of the next call, or ctx's error.
func (s *sharedCall[T]) do(ctx context.Context) (T, error) {
	var zero T
	done := make(chan result[T], 1)
	s.mu.Lock()
	s.waiting = append(s.waiting, done)
	wasRunning := s.running
	s.running = true
	s.mu.Unlock()

	if !wasRunning {
		started := s.spawn(s.run)
		if !started {
			return zero, ErrClosed
		}
	}
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		return zero, ctx.Err()
	}
}

// run makes one call for all waiting callers, and repeats that until no caller is left.
func (s *sharedCall[T]) run() {
	for {
		s.mu.Lock()
		waiting := s.waiting
		s.waiting = nil
		s.running = len(waiting) > 0
		s.mu.Unlock()
		if len(waiting) == 0 {
			return
		}
		value, err := s.call()
		for _, w := range waiting {
			w <- result[T]{value, err}
		}
	}
}

// signal wakes all waiting goroutines each time something changes.
type signal struct {
	mu   sync.Mutex
	next chan struct{} // guarded by mu; nil if nobody waits
}

// wait returns a channel that the next raise closes. Call it before checking a condition, so that no change is missed.
func (s *signal) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

func (s *signal) raise() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// chanMutex is a mutex whose holder may block on the clock or the network. In a test with virtual time, time stands still
// while any goroutine waits for a sync.Mutex, so such a holder would never wake up. Waiting on a channel lets time advance.
type chanMutex chan struct{}

func newChanMutex() chanMutex { return make(chanMutex, 1) }

// lock acquires the mutex, and returns the function that releases it.
func (m chanMutex) lock() (unlock func()) {
	m <- struct{}{}
	return func() { <-m }
}
