package httpproxy

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"
)

// spareLifetime is how long the connection of a second dial waits for the request that caused it.
const spareLifetime = time.Second

// overtakenError means that a dial was given up, because another endpoint accepted a connection first.
type overtakenError struct{ by *endpoint }

func (overtakenError) Error() string { return "another pod accepted a connection first" }

// fallback describes where a request or a stream could go if its endpoint does not respond. The zero value has nowhere to go.
type fallback struct {
	all     *endpoints
	backend *backend
	tried   []*endpoint // before the current endpoint
	// isPinned is set if a session or a hash has chosen the endpoint. A lost packet must not move such a request.
	isPinned bool
	// mayRedial and mayResend say whether the request would be tried elsewhere before it has been sent, and afterwards.
	mayRedial, mayResend bool
}

// dial connects to an endpoint. If the answer is overdue it dials other endpoints too, and returns an overtakenError if one
// of them is faster.
func (f fallback) dial(ctx context.Context, e *endpoint) (net.Conn, error) {
	if spare := e.spare.Swap(nil); spare != nil {
		return *spare, nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	overdue := time.AfterFunc(e.node().AnswerDelay(), func() {
		if winner := f.dialOthers(ctx, e); winner != nil {
			cancel(overtakenError{winner})
		}
	})
	defer overdue.Stop()
	conn, err := e.dial(ctx)
	if overtaken, ok := errors.AsType[overtakenError](context.Cause(ctx)); ok && err != nil {
		return nil, overtaken
	}
	return conn, err
}

// dialOthers dials the other endpoints one after another while e's answer is overdue. It returns the first that accepts, or nil.
func (f fallback) dialOthers(ctx context.Context, e *endpoint) *endpoint {
	e.suspect()
	if !f.mayRedial || f.isPinned && !e.awaitSilence(ctx) {
		return nil
	}
	tried := append(slices.Clone(f.tried), e)
	for len(tried) < maxTries && ctx.Err() == nil {
		other := f.all.pick(f.backend, tried)
		if other == nil {
			break
		}
		if other.dialSpare(ctx) {
			return other
		}
		tried = append(tried, other)
	}
	return nil
}

// dialSpare opens a connection for the endpoint's next dial, and reports whether it has. It gives up early, because the endpoint
// may be on the same dead node as the first one.
func (e *endpoint) dialSpare(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*e.node().AnswerDelay())
	defer cancel()
	conn, err := e.dial(ctx)
	if err != nil {
		if isTimeout(err) {
			e.suspect()
		}
		return false
	}
	if !e.spare.CompareAndSwap(nil, &conn) {
		conn.Close()
		return true
	}
	time.AfterFunc(spareLifetime, func() {
		if e.spare.CompareAndSwap(&conn, nil) {
			conn.Close()
		}
	})
	return true
}

// awaitSilence waits until the endpoint's node is the last choice. It returns false if ctx is done first.
func (e *endpoint) awaitSilence(ctx context.Context) bool {
	for {
		nodes, replaced := e.config.nodes.Get()
		if nodes.Of(e.addr.Addr()).IsLastChoice() {
			return true
		}
		select {
		case <-replaced:
		case <-ctx.Done():
			return false
		}
	}
}

// hasHealthyAlternative reports whether an untried endpoint is on a node that responds.
func (f fallback) hasHealthyAlternative() bool {
	service := f.all.services.get(f.backend.spec.Endpoints)
	return service != nil && slices.ContainsFunc(service.endpoints, func(other *endpoint) bool {
		return !other.node().IsLastChoice() && !slices.Contains(f.tried, other)
	})
}
