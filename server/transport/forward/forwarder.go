package forward

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

// retryBackoff spaces the attempts to reach the leader. Its delays are short enough that a request succeeds soon after an
// election, and long enough not to disturb the election.
var retryBackoff = backoff.Policy{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// Leadership reports the cluster's leader.
type Leadership interface {
	// Leader returns the leader's name, the host:port of its API, and whether it is this server. Name and address are empty
	// while no leader is known.
	Leader() (name, address string, self bool)
	// LeaderOverdue returns nil while a request should keep waiting for a leader, given when it began to wait.
	LeaderOverdue(began time.Time) error
}

// Forwarder passes requests on to other machines.
type Forwarder struct {
	Leadership Leadership
	// Transport reaches other servers, with this server's certificate. If it is nil, a follower never finds a leader.
	Transport http.RoundTripper
	Log       *slog.Logger
}

// ErrNoLeader means that an attempt has changed nothing, because it did not reach a leader.
var ErrNoLeader error = noLeaderError{}

type noLeaderError struct{}

func (noLeaderError) Error() string   { return "the cluster has no leader" }
func (noLeaderError) NotLeader() bool { return true }

// Job is a request that only the leader can carry out. Here and There return nil once they have responded to the client.
type Job struct {
	// Forwarded is set if another server has sent the request.
	Forwarded bool
	// Here makes an attempt on this server, which leads.
	Here func() error
	// There makes an attempt on the leader at the address, by calling Send.
	There func(address string) error
	// Retry is called after each attempt that fails. It prepares the next attempt, or returns false if there must be none.
	Retry func(err error) bool
}

// Failure says why a Job was not done. The client has no response yet.
type Failure struct {
	// Last is the error of the last attempt.
	Last error
	// Overdue is the error of LeaderOverdue, if that has ended the attempts.
	Overdue error
}

// OnLeader does the job on the leader, and returns nil when the client has its response. If the leader changes or cannot be
// reached, it tries again until ctx ends or a leader is overdue. A forwarded job gets only one attempt.
func (f *Forwarder) OnLeader(ctx context.Context, job Job) *Failure {
	var firstFailure time.Time
	for delay := retryBackoff.First; ; delay = retryBackoff.Next(delay) {
		err := f.attempt(job)
		if err == nil {
			return nil
		}
		if job.Forwarded || !job.Retry(err) {
			return &Failure{Last: err}
		}
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		}
		overdue := f.Leadership.LeaderOverdue(firstFailure)
		if overdue != nil || !sleep.For(ctx, backoff.Jitter(delay)) {
			return &Failure{Last: err, Overdue: overdue}
		}
	}
}

func (f *Forwarder) attempt(job Job) error {
	_, address, self := f.Leadership.Leader()
	switch {
	case self:
		return job.Here()
	case job.Forwarded, address == "", f.Transport == nil: // forwarding twice could make a loop
		return ErrNoLeader
	}
	return job.There(address)
}
