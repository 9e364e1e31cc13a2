package consensus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit/seededbugs"
	"github.com/holt-project/holt/server/consensus/disk"
)

// Propose has ops applied on all servers, in order and in one entry, and returns one result for each. A failed
// precondition, fsm.ErrFull or ErrUnsupportedResource fails only its own op. Only the leader can do it.
//
// The caller must not change ops until Propose returns. See doc.go for what each error promises.
func (s *Server) Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	return s.proposer.propose(ctx, ops)
}

// ProposeCommand has a command that has one result applied on all servers, in an entry of its own that waits for no
// other. Only the leader can do it. Its errors promise what those of Propose do.
func (s *Server) ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error) {
	return s.proposer.command(ctx, c)
}

// proposer turns proposals into entries of the log, and their results into answers.
type proposer struct {
	life       *lifetime
	leadership *leadership
	raft       *raft.Raft
	queue      *queue
	gate       *kindGate
	commits    *announcer

	sending turn // taken while an entry is on its way, or kept back
}

// hold waits for the entry that is on its way, and keeps the next one back until release.
func (p *proposer) hold() (release func()) { return p.sending.take() }

func newProposer(l *leadership, gate *kindGate, commits *announcer) *proposer {
	return &proposer{life: l.life, leadership: l, raft: l.raft, queue: newQueue(), gate: gate, commits: commits,
		sending: newTurn()}
}

func (p *proposer) propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	if !p.leadership.leads() {
		return nil, p.leadership.notLeader()
	}
	ops = slices.Clone(ops) // the entry may be encoded after the caller has given up
	refused := fsm.Refuses(p.gate.store, ops)
	unknown := p.gate.check(ctx, ops)
	if refused == nil {
		refused = unknown
	} else {
		maps.Copy(refused, unknown)
	}
	if len(refused) > 0 {
		return p.submitRest(ctx, ops, refused)
	}
	return p.submit(ctx, ops)
}

// submitRest submits the ops that are not refused, and returns the results of all ops.
func (p *proposer) submitRest(ctx context.Context, ops []fsm.Op, refused map[int]error) (results []fsm.Result, err error) {
	var rest []fsm.Op
	for i, op := range ops {
		if refused[i] == nil {
			rest = append(rest, op)
		}
	}
	if len(rest) > 0 {
		if results, err = p.submit(ctx, rest); err != nil {
			return nil, err
		}
	}
	for i := range ops {
		if err := refused[i]; err != nil {
			results = slices.Insert(results, i, fsm.Result{Err: err})
		}
	}
	return results, nil
}

// submit queues ops for the next entry and waits for their results.
func (p *proposer) submit(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	mine := newProposal(ops)
	if mine.size > MaxProposal {
		return nil, fmt.Errorf("%w: %d bytes, at most %d are possible", ErrTooLarge, mine.size, MaxProposal)
	}
	ctx, cancel := p.life.bounded(ctx)
	defer cancel()
	if err := p.queue.put(mine); err != nil {
		return nil, err
	}
	select {
	case r := <-mine.done:
		return r.value, r.err
	case <-ctx.Done():
	}
	if p.queue.remove(mine) || seededbugs.On(seededbugs.RefusedButSent) {
		return nil, noQuorum(ctx, nil)
	}
	select {
	case r := <-mine.done:
		return r.value, r.err
	default:
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, context.Cause(ctx))
	}
}

// loop sends one entry after the other; what arrives meanwhile travels in the next.
func (p *proposer) loop() {
	for {
		select {
		case <-p.queue.wake:
		case <-p.life.ctx.Done():
			return
		}
		resume := p.commits.postpone()
		for batch := p.gather(); len(batch) > 0; batch = p.gather() {
			p.send(batch)
		}
		resume()
	}
}

// gather takes the next batch, after the goroutines that are ready have run. An entry costs more than an op, so a busy
// server gains from the larger batch. An idle server does not wait.
func (p *proposer) gather() []*proposal {
	runtime.Gosched()
	return p.queue.take()
}

func (p *proposer) send(batch []*proposal) {
	defer p.hold()()
	batch = p.timely(batch)
	if len(batch) == 0 {
		return
	}
	var ops []fsm.Op
	for _, one := range batch {
		ops = append(ops, one.ops...)
	}
	results, err := p.commit(ops)
	for _, one := range batch {
		if err != nil {
			one.answer(nil, err)
			continue
		}
		one.answer(results[:len(one.ops):len(one.ops)], nil)
		results = results[len(one.ops):]
	}
}

// timely refuses the proposals that were decided on in an earlier term, and returns the others: what they were decided on
// may have changed under another leader. While this server leads, its term does not change.
func (p *proposer) timely(batch []*proposal) []*proposal {
	term := p.raft.CurrentTerm()
	late := func(op fsm.Op) bool { return op.IfTerm != 0 && op.IfTerm != term }
	return slices.DeleteFunc(batch, func(one *proposal) bool {
		if !slices.ContainsFunc(one.ops, late) {
			return false
		}
		one.answer(nil, p.leadership.notLeader())
		return true
	})
}

func (p *proposer) commit(ops []fsm.Op) ([]fsm.Result, error) {
	data, err := fsm.Command{Ops: ops}.Encode()
	if err != nil {
		return nil, err
	}
	return p.apply(context.Background(), data, len(ops))
}

func (p *proposer) command(ctx context.Context, c fsm.Encoder) (fsm.Result, error) {
	data, err := c.Encode()
	switch {
	case err != nil:
		return fsm.Result{}, err
	case len(data) > MaxProposal:
		return fsm.Result{}, fmt.Errorf("%w: %d bytes, at most %d are possible", ErrTooLarge, len(data), MaxProposal)
	case !p.leadership.leads():
		return fsm.Result{}, p.leadership.notLeader()
	}
	if _, restores := c.(fsm.Replace); restores {
		if err := p.gate.checkRestore(ctx); err != nil {
			return fsm.Result{}, err
		}
	}
	defer p.commits.postpone()()
	results, err := p.apply(ctx, data, 1)
	if err != nil {
		return fsm.Result{}, err
	}
	return results[0], nil
}

// apply commits an entry and returns what it came to, which must be as many results as want says.
func (p *proposer) apply(ctx context.Context, data []byte, want int) ([]fsm.Result, error) {
	ctx, cancel := p.life.bounded(ctx)
	defer cancel()
	var applied raft.ApplyFuture
	err := p.life.await(ctx, func() raft.Future {
		applied = p.raft.ApplyLog(disk.Entry(data), p.life.request)
		return applied
	})
	if err != nil {
		return nil, p.outcome(err)
	}
	results, ok := applied.Response().([]fsm.Result)
	if !ok || len(results) != want {
		return nil, ErrUnknownOutcome // the machine has failed, and the process is about to end
	}
	return results, nil
}

// outcome says what the library's error means for a command.
func (p *proposer) outcome(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return p.leadership.notLeader()
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return ErrOverloaded
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}
