package httpproxy

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

const (
	maxTries       = 8  // endpoints that one request fails to connect to
	defaultRetries = 2  // of an idempotent request that got no response
	maxRetries     = 10 // whatever a rule asks for
)

// verdict says what follows an attempt.
type verdict int

const (
	stopTrying verdict = iota // the client gets this attempt's response or error
	failOver                  // the endpoint got nothing, so an untried endpoint gets the request
	retryAfter                // the request is sent again after a backoff, if possible to an untried endpoint
)

// retryState holds all facts that decide whether a request is sent again. Its methods are pure.
type retryState struct {
	policy     *routing.Retry // the route's own retries, or nil
	idempotent bool

	err        error // of the last attempt
	status     int   // of the last attempt's response, if err is nil
	repeatable bool  // the client still waits, and the body can be sent again
	failures   int   // failed attempts, the last one included
	retries    int   // attempts that followed the verdict retryAfter
	untried    bool  // the backend has an endpoint that this request has not tried
}

// final reports whether the last attempt ends the request, however many endpoints and retries are left.
func (s retryState) final() bool {
	switch {
	case !s.repeatable:
		return true
	case s.err != nil:
		return false
	case s.status == http.StatusLoopDetected: // retries in each pass of a loop would multiply
		return true
	}
	return s.policy == nil || !slices.Contains(s.policy.Codes, s.status)
}

// mayResend reports whether the next attempt may be given up for another endpoint after the request has been sent. A route's
// retries cover every method, but they are no reason to interrupt a request that is unsafe to repeat.
func (s retryState) mayResend() bool { return s.idempotent && s.retries < s.retryLimit() }

func (s retryState) retryLimit() int {
	if s.policy != nil {
		return min(s.policy.Attempts, maxRetries)
	}
	return defaultRetries
}

// decide returns what follows the last attempt, and the backoff for retryAfter. docs/network/http.md states these rules.
func (s retryState) decide() (verdict, time.Duration) {
	if s.final() {
		return stopTrying, 0
	}
	if _, unsent := errors.AsType[connectError](s.err); unsent && s.untried && s.failures < maxTries {
		return failOver, 0
	}
	if s.policy != nil { // it applies to every method, and may use an endpoint twice
		if s.retries < s.retryLimit() {
			return retryAfter, s.policy.Backoff
		}
		return stopTrying, 0
	}
	// After a timeout the pod may still be working on the request, unless its machine is dead.
	slow := isTimeout(s.err) && !isDeadHost(s.err)
	if s.idempotent && !slow && s.untried && s.retries < s.retryLimit() {
		return retryAfter, 0
	}
	return stopTrying, 0
}
