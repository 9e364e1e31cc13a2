package writer

import (
	"context"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
)

// A proposal is kept small, because a client's write waits until the log entry before it has been applied.
const (
	maxProposalBytes = 1 << 20
	maxOps           = 32
)

// step is one change, prepared for the Raft log.
type step struct {
	op fsm.Op
	// attempt is the admitted request, or nil. It must be told the outcome of the op exactly once.
	attempt *admission.Attributes
	// undone is set if a mutating webhook or policy has reverted the change. Writing it would wake the controller forever.
	undone bool
}

func (s step) decide(o admission.Outcome) {
	if s.attempt != nil {
		s.attempt.Decide(o)
	}
}

// propose sends the steps in proposals of bounded size, and returns one error for each step. Once a whole proposal has
// failed, the remaining steps are not tried, because this server has lost its leadership or cannot reach the others.
func (w *Writer) propose(ctx context.Context, steps []step) []error {
	errs := make([]error, 0, len(steps))
	var failed error
	for len(steps) > 0 {
		n := nextBatchSize(steps)
		batch := steps[:n]
		steps = steps[n:]
		if failed != nil {
			errs = failAll(errs, batch, failed, admission.Abandoned)
			continue
		}
		results, err := w.proposer.Propose(ctx, ops(batch))
		if err != nil { // the proposal may still have been committed
			errs = failAll(errs, batch, err, admission.Unknown)
			failed = err
			continue
		}
		for i, r := range results {
			errs = append(errs, r.Err)
			if r.Err == nil {
				batch[i].decide(admission.Committed)
			} else {
				batch[i].decide(admission.Abandoned)
			}
		}
	}
	return errs
}

// failAll reports the outcome o to all steps, and appends err to errs once for each.
func failAll(errs []error, steps []step, err error, o admission.Outcome) []error {
	for _, s := range steps {
		errs = append(errs, err)
		s.decide(o)
	}
	return errs
}

func ops(steps []step) []fsm.Op {
	out := make([]fsm.Op, len(steps))
	for i, s := range steps {
		out[i] = s.op
	}
	return out
}

// nextBatchSize returns how many of the steps fit into the next proposal. The first step always fits.
func nextBatchSize(steps []step) int {
	size := 0
	for n, s := range steps {
		size += len(s.op.Raw)
		if n > 0 && (size > maxProposalBytes || n == maxOps) {
			return n
		}
	}
	return len(steps)
}
