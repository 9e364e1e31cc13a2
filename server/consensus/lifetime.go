package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// lifetime spans the time that a server runs. It owns the server's goroutines, and closing it interrupts all of the
// server's waits.
type lifetime struct {
	request time.Duration // Timing.Request: bounds every wait that has no other deadline

	ctx context.Context // ends with Close
	end context.CancelFunc
	wg  sync.WaitGroup // everything that spawn started

	mu     sync.Mutex
	closed bool // guarded by mu; once it is set, spawn starts nothing
}

func newLifetime(request time.Duration) *lifetime {
	l := &lifetime{request: request}
	l.ctx, l.end = context.WithCancel(context.Background())
	return l
}

// close interrupts the waits and prevents new goroutines. It returns false if it was called before.
func (l *lifetime) close() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.closed = true
	l.end()
	return true
}

// join waits for the goroutines. It is called after close.
func (l *lifetime) join() { l.wg.Wait() }

// spawn starts a goroutine that Close waits for. Once Close has begun, it starts nothing and returns false.
func (l *lifetime) spawn(do func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.wg.Go(do)
	return true
}

// bounded returns a context that ends with ctx or when the server closes. If ctx has no deadline, it also times out after
// Timing.Request.
func (l *lifetime) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	cancel := context.CancelFunc(func() {})
	if _, ok := ctx.Deadline(); !ok {
		ctx, cancel = context.WithTimeout(ctx, l.request)
	}
	ctx, end := l.untilClosed(ctx)
	return ctx, func() {
		end(nil)
		cancel()
	}
}

// untilClosed returns a context that ends with ctx, or with the cause ErrClosed when the server closes.
func (l *lifetime) untilClosed(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, end := context.WithCancelCause(ctx)
	detach := context.AfterFunc(l.ctx, func() { end(ErrClosed) })
	return ctx, func(cause error) {
		detach()
		end(cause)
	}
}

// await calls start and waits for the future that it returns. The library may never complete a future, so await also
// returns when ctx ends.
func (l *lifetime) await(ctx context.Context, start func() raft.Future) error {
	done := make(chan error, 1)
	started := l.spawn(func() { done <- start().Error() })
	if !started {
		return ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// noQuorum returns the error for a wait that ended because ctx did. last is the most recent failure during the wait, or
// nil.
func noQuorum(ctx context.Context, last error) error {
	if errors.Is(context.Cause(ctx), ErrClosed) {
		return ErrClosed
	}
	if last == nil || errors.Is(last, context.Cause(ctx)) {
		return fmt.Errorf("%w: %w", ErrNoQuorum, context.Cause(ctx))
	}
	return fmt.Errorf("%w: %w: %w", ErrNoQuorum, context.Cause(ctx), last)
}
