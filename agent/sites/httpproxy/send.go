package httpproxy

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/holt-project/holt/internal/sleep"
)

var (
	errNoEndpoints    = errors.New("the backend has no ready endpoint, or network policies block all of them")
	errInvalidBackend = errors.New("the route has no valid backend; see the route's status")
)

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// send is like sendNow, but waits for the backend's app if that is asleep or starting. The caller must close the response.
func (s *endpoints) send(ctx context.Context, b *backend, o *outbound, preferred *endpoint) (*response, *endpoint, error) {
	b.activity.begin()
	defer b.activity.end()
	return s.sendCounted(ctx, b, o, preferred)
}

// sendCounted is send for a request that the caller has counted in the backend's activity.
func (s *endpoints) sendCounted(ctx context.Context, b *backend, o *outbound, preferred *endpoint) (answer *response, e *endpoint, err error) {
	err = s.whenAwake(ctx, b, o.client, func(t *dialTurn) (repeatable bool, err error) {
		o.turn = t
		if preferred != nil && b.activity.maySleep() && preferred.listed.Err() != nil {
			preferred = nil // its pod has stopped while the request was waiting
		}
		answer, e, err = s.sendNow(ctx, b, o, preferred)
		return err != nil && !o.body.broken() && o.body.replayable(), err
	})
	return answer, e, err
}

// sendNow returns a backend's response and the endpoint that was tried last. It begins with e, if that is set. After a failed
// attempt, retryState decides whether to try again. Only the last attempt's response or error is returned.
func (s *endpoints) sendNow(ctx context.Context, b *backend, o *outbound, e *endpoint) (*response, *endpoint, error) {
	if b.spec.Invalid {
		return nil, nil, errInvalidBackend
	}
	pinned := e
	if e == nil {
		e = s.pick(b, nil)
		if e == nil {
			return nil, nil, errNoEndpoints
		}
	}
	var tried []*endpoint
	state := retryState{policy: o.retry, idempotent: o.idempotent()}
	for {
		o.fallback = fallback{
			all: s, backend: b, tried: tried, isPinned: e == pinned,
			mayRedial: o.body.replayable(), mayResend: o.body.inMemory() && state.mayResend(),
		}
		answer, err := e.attempt(ctx, b, o)
		state.err = err
		state.status = 0
		if err == nil {
			state.status = answer.StatusCode
		}
		state.repeatable = ctx.Err() == nil && !o.body.broken() && o.body.replayable()
		if state.final() { // check before pick, which advances the round robin
			return answer, e, err
		}
		tried = append(tried, e)
		next := s.pickAfter(err, b, tried)
		state.failures = len(tried)
		state.untried = next != nil

		switch verdict, backoff := state.decide(); verdict {
		case stopTrying:
			return answer, e, err
		case failOver: // at once, and without counting a retry
		case retryAfter:
			if next == nil {
				next = s.pick(b, nil)
			}
			if next == nil {
				return answer, e, err
			}
			if answer != nil {
				answer.close()
			}
			if !sleep.For(ctx, backoff) {
				return nil, e, ctx.Err()
			}
			state.retries++
		}
		e = next
	}
}

// pickAfter returns the endpoint to try after an attempt has ended with err, or nil.
func (s *endpoints) pickAfter(err error, b *backend, tried []*endpoint) *endpoint {
	if overtaken, ok := errors.AsType[overtakenError](err); ok {
		return overtaken.by
	}
	return s.pick(b, tried)
}

// attempt sends the request once, within the timeout for one backend request. After a success, the request stays open and that
// timeout runs until the caller closes the response.
func (e *endpoint) attempt(ctx context.Context, b *backend, o *outbound) (*response, error) {
	r := &o.response
	*r = response{endpoint: e, request: o, ctx: ctx}
	if o.timeouts.BackendRequest > 0 && o.upgrade == "" {
		r.ctx, r.cancel = context.WithTimeout(ctx, o.timeouts.BackendRequest)
	}
	e.addOpen(1)
	e.stats.waiting.Add(1)
	answer, err := e.roundTrip(r.ctx, b, o)
	e.stats.waiting.Add(-1)
	if err != nil {
		r.outcome = outcomeOfAttempt(r.ctx, o, err)
		r.end()
		return nil, err
	}
	r.Response = answer
	r.classifyHead()
	return r, nil
}

// roundTrip sends the request with the backend's protocol. If it fails because the host is dead, the endpoint is avoided
// for a while. Once ctx is done, its error replaces any other.
func (e *endpoint) roundTrip(ctx context.Context, b *backend, o *outbound) (answer *http.Response, err error) {
	if b.spec.HTTP2 && o.upgrade == "" {
		o.turn.end() // the requests share a connection
		answer, err = e.roundTripHTTP2(ctx, b, o)
	} else {
		answer, err = e.roundTripHTTP1(ctx, b, o)
	}
	if err != nil {
		if isDeadHost(err) && !o.body.broken() {
			e.avoid()
		}
		if ctxErr := ctx.Err(); ctxErr != nil {
			return nil, ctxErr
		}
		return nil, err
	}
	if e.retryAt.Load() != 0 {
		e.retryAt.Store(0)
	}
	return answer, nil
}
