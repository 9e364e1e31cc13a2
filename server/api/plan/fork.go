package plan

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/writer"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/managedfields"
)

// Parts are the parts of a server that run on a fork.
type Parts struct {
	Kinds       *kinds.Registry
	Fields      *managedfields.Tracker
	Admission   admission.Chain
	Controllers []controllers.Controller
	// Authz uses the real cluster's state.
	Authz admission.Authorizer
	// Review returns a function that adds warnings and conflicts to an object, given the state after the plan. It may be nil.
	Review func(after fsm.View, may rights.May) func(*holtapi.PlannedObject)
}

// Log takes the place of Raft for a fork. It stops the plan when the plan exceeds its limits.
type Log struct {
	store *fsm.Store
	stop  context.CancelCauseFunc
	// progress counts creations and deletions. Changes of a status alone do not count.
	progress atomic.Int64
	bytes    atomic.Int64

	mu     sync.Mutex
	writes int // guarded by mu
}

// Propose applies the ops at once. The error of a single op is in its result.
func (l *Log) Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes += len(ops)
	if l.writes > maxWrites {
		// stop cancels the plan's context, so the check below returns.
		l.stop(errTooLarge)
	}
	if ctx.Err() != nil || len(ops) == 0 {
		return nil, ctx.Err()
	}
	data, err := fsm.Command{Ops: ops}.Encode()
	if err != nil {
		return nil, err
	}
	results, err := l.store.Apply(l.store.View().Index()+1, data)
	if err != nil {
		return nil, err
	}
	for i, r := range results {
		if errors.Is(r.Err, fsm.ErrFull) {
			l.stop(errTooLarge)
		} else if r.Err == nil && ops[i].Verb != fsm.Update {
			l.progress.Add(1)
		}
	}
	return results, nil
}

// Linearize returns at once, because a fork never lags.
func (*Log) Linearize(context.Context) error { return nil }

// Settle returns the only term of a fork.
func (*Log) Settle(context.Context) (uint64, error) { return 1, nil }

// LeaderOverdue never lets a write wait, because a fork has no elections.
func (*Log) LeaderOverdue(time.Time) error { return errors.New("a fork has no elections") }

// Leader reports that the fork leads itself, so no write is forwarded.
func (*Log) Leader() (name, address string, self bool) { return "plan", "plan", true }

// spend counts memory that the store does not see, or sees too late.
func (l *Log) spend(bytes int) {
	if l.bytes.Add(int64(bytes)) > maxBytes {
		l.stop(errTooLarge)
	}
}

// withoutEvents drops the Events of controllers, which come in proposals of their own.
type withoutEvents struct{ next writer.Proposer }

func (w withoutEvents) Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	if len(ops) > 0 && ops[0].Resource == "events" {
		return make([]fsm.Result, len(ops)), nil
	}
	return w.next.Propose(ctx, ops)
}

// newWriter creates the writer of the fork's controllers.
func newWriter(p Parts, log *Log) *writer.Writer {
	admit := writer.AdmitBy(p.Admission, log.store.View)
	bounded := func(ctx context.Context, k *kinds.Kind, obj fsm.Value, validate func() error) (*admission.Attributes, error) {
		if sized, ok := obj.(interface{ Size() int }); ok { // a writer encodes hundreds of pods before it proposes any
			log.spend(sized.Size())
		}
		if ctx.Err() != nil {
			return &admission.Attributes{}, ctx.Err()
		}
		return admit(ctx, k, obj, validate)
	}
	return writer.New(p.Kinds, log.store.View, withoutEvents{log}, p.Fields, bounded).WithDynamic(p.Admission.Dynamic)
}

// dryRun shows every write to webhooks as a dry run. The built-in steps treat the write as real, so quotas add up.
type dryRun struct{ admission.Dynamic }

func (d dryRun) Mutate(ctx context.Context, a *admission.Attributes, builtin []admission.Step) error {
	restore := markDry(a)
	defer restore()
	return d.Dynamic.Mutate(ctx, a, builtin)
}

func (d dryRun) Validate(ctx context.Context, a *admission.Attributes) error {
	restore := markDry(a)
	defer restore()
	return d.Dynamic.Validate(ctx, a)
}

func markDry(a *admission.Attributes) (restore func()) {
	was := a.DryRun
	a.DryRun = true
	return func() { a.DryRun = was }
}
