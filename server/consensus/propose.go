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

// Propose replicates ops in one log entry, applies them in order on all servers, and returns one result for each. A failed
// precondition, fsm.ErrFull, ErrDiskFull or ErrUnsupportedResource fails only the op that caused it. Propose works only on
// the leader.
//
// The caller must not change ops until Propose returns. See doc.go for what each error guarantees.
func (s *Server) Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	return s.proposer.propose(ctx, ops)
}

// ProposeCommand replicates and applies a command that has exactly one result, such as fsm.Stage. The command gets a log
// entry of its own, and bypasses the queue. It works only on the leader, and its errors give the same guarantees as those
// of Propose.
func (s *Server) ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error) {
	return s.proposer.command(ctx, c)
}

// proposer turns proposals into log entries, and hands the results back to the callers.
type proposer struct {
	life       *lifetime
	leadership *leadership
	raft       *raft.Raft
	queue      *queue
	gate       *kindGate
	space      *diskSpace
	commits    *announcer

	sending chanMutex // held while a batch is in flight, and during a leadership transfer
}

// hold waits for the batch in flight, and holds the next one back until release is called.
func (p *proposer) hold() (release func()) { return p.sending.lock() }

func newProposer(l *leadership, gate *kindGate, space *diskSpace, commits *announcer) *proposer {
	return &proposer{
		life:       l.life,
		leadership: l,
		raft:       l.raft,
		queue:      newQueue(),
		gate:       gate,
		space:      space,
		commits:    commits,
		sending:    newChanMutex(),
	}
}

func (p *proposer) propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	if !p.leadership.leads() {
		return nil, p.leadership.notLeader()
	}
	ops = slices.Clone(ops) // the entry may be encoded after the caller has given up
	rejected := map[int]error{}
	maps.Copy(rejected, fsm.Refuses(p.gate.store, ops))
	maps.Copy(rejected, p.space.check(ops))
	maps.Copy(rejected, p.gate.check(ctx, ops))
	if len(rejected) > 0 {
		return p.submitRest(ctx, ops, rejected)
	}
	return p.submit(ctx, ops)
}

// submitRest submits the ops that were not rejected, and returns the results of all ops.
func (p *proposer) submitRest(ctx context.Context, ops []fsm.Op, rejected map[int]error) (results []fsm.Result, err error) {
	var rest []fsm.Op
	for i, op := range ops {
		if rejected[i] == nil {
			rest = append(rest, op)
		}
	}
	if len(rest) > 0 {
		if results, err = p.submit(ctx, rest); err != nil {
			return nil, err
		}
	}
	for i := range ops {
		if err := rejected[i]; err != nil {
			results = slices.Insert(results, i, fsm.Result{Err: err})
		}
	}
	return results, nil
}

// submit queues ops for the next entry and waits for their results.
func (p *proposer) submit(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	pending := newProposal(ops)
	if pending.size > MaxProposal {
		return nil, fmt.Errorf("%w: it is %d bytes, and the limit is %d", ErrTooLarge, pending.size, MaxProposal)
	}
	ctx, cancel := p.life.bounded(ctx)
	defer cancel()
	if err := p.queue.put(pending); err != nil {
		return nil, err
	}
	select {
	case r := <-pending.done:
		return r.value, r.err
	case <-ctx.Done():
	}

	// The wait has ended without a result. Only a proposal that is still in the queue is certain never to be applied.
	withdrawn := p.queue.remove(pending)
	if withdrawn || seededbugs.On(seededbugs.RefusedButSent) {
		return nil, noQuorum(ctx, nil)
	}
	select {
	case r := <-pending.done:
		return r.value, r.err
	default:
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, context.Cause(ctx))
	}
}

// loop sends one entry at a time. Proposals that arrive in the meantime are batched into the next entry.
func (p *proposer) loop() {
	for {
		select {
		case <-p.queue.wake:
		case <-p.life.ctx.Done():
			return
		}
		resume := p.commits.postpone()
		for {
			batch := p.gather()
			if len(batch) == 0 {
				break
			}
			p.send(batch)
		}
		resume()
	}
}

// gather takes the next batch, after yielding so that runnable goroutines can add their proposals. An entry costs more than
// an op, so a busy server gains from the larger batch. An idle server does not wait.
func (p *proposer) gather() []*proposal {
	runtime.Gosched()
	return p.queue.takeBatch()
}

// send commits a batch as one entry, and gives each proposal its share of the results.
func (p *proposer) send(batch []*proposal) {
	release := p.hold()
	defer release()
	batch = p.rejectStale(batch)
	if len(batch) == 0 {
		return
	}
	var ops []fsm.Op
	for _, pending := range batch {
		ops = append(ops, pending.ops...)
	}
	results, err := p.commit(ops)
	for _, pending := range batch {
		if err != nil {
			pending.answer(nil, err)
			continue
		}
		n := len(pending.ops)
		pending.answer(results[:n:n], nil) // with its capacity limited, an append cannot overwrite the next proposal's results
		results = results[n:]
	}
}

// rejectStale rejects the proposals that were decided on in an earlier term, and returns the others. The state that those
// decisions were based on may have changed under another leader. While this server leads, its term does not change.
func (p *proposer) rejectStale(batch []*proposal) []*proposal {
	term := p.raft.CurrentTerm()
	isStale := func(op fsm.Op) bool { return op.IfTerm != 0 && op.IfTerm != term }
	return slices.DeleteFunc(batch, func(pending *proposal) bool {
		if !slices.ContainsFunc(pending.ops, isStale) {
			return false
		}
		pending.answer(nil, p.leadership.notLeader())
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
		return fsm.Result{}, fmt.Errorf("%w: it is %d bytes, and the limit is %d", ErrTooLarge, len(data), MaxProposal)
	case !p.leadership.leads():
		return fsm.Result{}, p.leadership.notLeader()
	}
	if err := p.space.checkCommand(c); err != nil {
		return fsm.Result{}, err
	}
	if _, isReplace := c.(fsm.Replace); isReplace {
		if err := p.gate.checkRestore(ctx); err != nil {
			return fsm.Result{}, err
		}
	}
	resume := p.commits.postpone()
	defer resume()
	results, err := p.apply(ctx, data, 1)
	if err != nil {
		return fsm.Result{}, err
	}
	return results[0], nil
}

// apply commits an entry and returns its results. want is the number of results that the entry must have.
func (p *proposer) apply(ctx context.Context, data []byte, want int) ([]fsm.Result, error) {
	ctx, cancel := p.life.bounded(ctx)
	defer cancel()
	var applied raft.ApplyFuture
	err := p.life.await(ctx, func() raft.Future {
		applied = p.raft.ApplyLog(disk.Entry(data), p.life.request)
		return applied
	})
	if err != nil {
		return nil, p.translateError(err)
	}
	results, ok := applied.Response().([]fsm.Result)
	if !ok || len(results) != want {
		return nil, ErrUnknownOutcome // the machine has failed, and the process is about to exit
	}
	return results, nil
}

// translateError converts the library's error for an entry into an error that says whether the entry may have been applied.
func (p *proposer) translateError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return p.leadership.notLeader()
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return ErrOverloaded
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}
