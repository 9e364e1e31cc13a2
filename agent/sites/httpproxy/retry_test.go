package httpproxy

import (
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

// The cases follow the section "Failing pods" of docs/network/http.md. Every attempt of a case ends in the same way.
func TestRetryDecisions(t *testing.T) {
	var (
		refused  = connectError{syscall.ECONNREFUSED}
		noSYNACK = connectError{os.ErrDeadlineExceeded}
		deadHost = &net.OpError{Op: "read", Err: syscall.ETIMEDOUT}
		route    = &routing.Retry{Attempts: 3, Codes: []int{503, 508}, Backoff: time.Second}
	)
	const (
		canRepeat    = true
		cannotRepeat = false
	)
	for _, c := range []struct {
		name       string
		state      retryState
		repeatable bool
		endpoints  int
		// attempts in all, with an idempotent method and with another one
		idempotent, other int
	}{
		{"an answer", retryState{status: 200}, canRepeat, 20, 1, 1},
		{"an answer that is an error", retryState{status: 503}, canRepeat, 20, 1, 1},
		{"refused", retryState{err: refused}, canRepeat, 20, 8 + 2, 8},
		{"refused by all of few endpoints", retryState{err: refused}, canRepeat, 3, 3, 3},
		{"no connection in time", retryState{err: noSYNACK}, canRepeat, 20, 8, 8},
		{"closed without an answer", retryState{err: io.ErrUnexpectedEOF}, canRepeat, 20, 3, 1},
		{"closed by the only endpoint", retryState{err: io.ErrUnexpectedEOF}, canRepeat, 1, 1, 1},
		{"the machine acknowledges nothing", retryState{err: deadHost}, canRepeat, 20, 3, 1},
		{"a timeout", retryState{err: os.ErrDeadlineExceeded}, canRepeat, 20, 1, 1},
		{"the body is gone or the client has left", retryState{err: refused}, cannotRepeat, 20, 1, 1},

		{"route: a listed status", retryState{policy: route, status: 503}, canRepeat, 20, 4, 4},
		{"route: another status", retryState{policy: route, status: 500}, canRepeat, 20, 1, 1},
		{"route: a loop", retryState{policy: route, status: 508}, canRepeat, 20, 1, 1},
		{"route: a timeout", retryState{policy: route, err: os.ErrDeadlineExceeded}, canRepeat, 20, 4, 4},
		{"route: the only endpoint", retryState{policy: route, status: 503}, canRepeat, 1, 4, 4},
		{"route: failovers are no retries", retryState{policy: route, err: refused}, canRepeat, 2, 2 + 3, 2 + 3},
		{"route: the body is gone", retryState{policy: route, status: 503}, cannotRepeat, 20, 1, 1},
		{"route: no retries", retryState{policy: &routing.Retry{}, err: io.ErrUnexpectedEOF}, canRepeat, 20, 1, 1},
		{"route: too many retries", retryState{policy: &routing.Retry{Attempts: 99}, err: io.ErrUnexpectedEOF}, canRepeat, 20, 11, 11},
	} {
		for idempotent, want := range map[bool]int{true: c.idempotent, false: c.other} {
			s := c.state
			s.idempotent = idempotent
			s.repeatable = c.repeatable
			for s.failures < 100 {
				s.failures++
				s.untried = s.failures < c.endpoints
				verdict, backoff := s.decide()
				if waits := verdict == retryAfter && s.policy == route; waits != (backoff == route.Backoff) {
					t.Errorf("%s: verdict %d has the backoff %v", c.name, verdict, backoff)
				}
				if verdict == stopTrying {
					break
				}
				if verdict == retryAfter {
					s.retries++
				}
			}
			if s.failures != want {
				t.Errorf("%s, idempotent %t: %d attempts, want %d", c.name, idempotent, s.failures, want)
			}
		}
	}
}

func TestAGoodAnswerIsDecidedWithoutAllocating(t *testing.T) {
	for _, s := range []retryState{{status: 200}, {status: 200, policy: &routing.Retry{Codes: []int{503}}}} {
		s.repeatable = true
		if n := testing.AllocsPerRun(100, func() { s.decide() }); n != 0 {
			t.Errorf("%+v: %v allocations", s, n)
		}
	}
}
