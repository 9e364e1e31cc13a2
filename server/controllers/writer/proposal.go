package writer

import (
	"context"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
)

// Bounds of one proposal: a client's write waits until the entry before it is applied.
const (
	maxProposal = 1 << 20 // bytes
	maxOps      = 32
)

// step is one change as the log takes it.
type step struct {
	op fsm.Op
	// attempt, unless nil, is what was admitted, and must learn once what became of the op.
	attempt *admission.Attributes
	// undone says that a mutation has restored the stored object. Writing it would wake the controller forever.
	undone bool
}

func (s step) become(o admission.Outcome) {
	if s.attempt != nil {
		s.attempt.Decide(o)
	}
}

// propose sends the steps in proposals of bounded size, and returns one error for each. After a proposal that failed as
// a whole the rest is not tried: this server leads no more, or cannot be heard.
func (w *Writer) propose(ctx context.Context, steps []step) []error {
	errs := make([]error, 0, len(steps))
	var failed error
	for len(steps) > 0 {
		n := fitting(steps)
		batch := steps[:n]
		steps = steps[n:]
		if failed != nil {
			errs = abandon(errs, batch, failed, admission.Abandoned)
			continue
		}
		results, err := w.proposer.Propose(ctx, ops(batch))
		if err != nil { // which may have come into force all the same
			errs = abandon(errs, batch, err, admission.Unknown)
			failed = err
			continue
		}
		for i, r := range results {
			errs = append(errs, r.Err)
			if r.Err == nil {
				batch[i].become(admission.Committed)
			} else {
				batch[i].become(admission.Abandoned)
			}
		}
	}
	return errs
}

// abandon settles all steps with o, and adds err for each.
func abandon(errs []error, steps []step, err error, o admission.Outcome) []error {
	for _, s := range steps {
		errs = append(errs, err)
		s.become(o)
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

// fitting is how many of the steps, at least one, go into the next proposal.
func fitting(steps []step) int {
	size := 0
	for n, s := range steps {
		size += len(s.op.Raw)
		if n > 0 && (size > maxProposal || n == maxOps) {
			return n
		}
	}
	return len(steps)
}
