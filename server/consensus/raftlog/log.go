package raftlog

import (
	"context"
	"errors"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/consensus"
)

// Log is the Raft log for the API, admission and the controllers. They recognize its errors by their methods.
type Log struct{ Raft *consensus.Server }

// Propose calls consensus.Server.Propose and wraps its error.
func (l Log) Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	results, err := l.Raft.Propose(ctx, ops)
	for i := range results {
		results[i].Err = asAPIError(results[i].Err)
	}
	return results, wrapConsensusError(err)
}

// asAPIError gives an HTTP status to the errors with which the leader rejects a single op. Other errors stay as they are.
func asAPIError(opErr error) error {
	switch {
	case errors.Is(opErr, consensus.ErrUnsupportedResource):
		return apierrors.NewServiceUnavailable(opErr.Error())
	case errors.Is(opErr, consensus.ErrDiskFull):
		// With a Retry-After header, kubectl would repeat the request ten times before it printed the error.
		status := metav1.Status{Status: metav1.StatusFailure, Code: http.StatusInsufficientStorage, Reason: "InsufficientStorage",
			Message: opErr.Error()}
		return problem.Wrap(problem.ServerDiskFull, &apierrors.StatusError{ErrStatus: status})
	}
	return opErr
}

// Linearize calls consensus.Server.LinearizeForClient and wraps its error.
func (l Log) Linearize(ctx context.Context) error {
	return wrapConsensusError(l.Raft.LinearizeForClient(ctx))
}

// Settle calls consensus.Server.Settle and wraps its error.
func (l Log) Settle(ctx context.Context) (uint64, error) {
	term, err := l.Raft.Settle(ctx)
	return term, wrapConsensusError(err)
}

// Timed is a Log that reports the duration of each proposal.
type Timed struct {
	Log
	Committed func(time.Duration)
}

// Propose calls Log.Propose, and then Committed.
func (t Timed) Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	began := time.Now()
	results, err := t.Log.Propose(ctx, ops)
	t.Committed(time.Since(began))
	return results, err
}

// consensusError wraps an error of package consensus, and adds the methods by which the API recognizes it.
type consensusError struct{ error }

func (e consensusError) Unwrap() error { return e.error }

func (e consensusError) NotLeader() bool { return errors.Is(e.error, consensus.ErrNotLeader) }

func (e consensusError) NoQuorum() bool {
	return errors.Is(e.error, consensus.ErrNoQuorum) || errors.Is(e.error, consensus.ErrClosed)
}

func (e consensusError) TooLarge() bool { return errors.Is(e.error, consensus.ErrTooLarge) }

func (e consensusError) Overloaded() bool { return errors.Is(e.error, consensus.ErrOverloaded) }

func (e consensusError) UnknownOutcome() bool { return errors.Is(e.error, consensus.ErrUnknownOutcome) }

func wrapConsensusError(err error) error {
	if err == nil {
		return nil
	}
	return consensusError{err}
}
