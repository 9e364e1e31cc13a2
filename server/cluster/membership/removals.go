package membership

import (
	"context"
	"errors"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

// Removals records the servers that an administrator has removed, so that they do not join again.
type Removals struct {
	Store    *fsm.Store
	Raft     *consensus.Server
	CreateOp func(fsm.Value) (fsm.Op, error)
}

// Reason says why the server with this ID must stay out. It is empty if the server may join.
func (r Removals) Reason(ctx context.Context, id string) (string, error) {
	if err := r.Raft.Linearize(ctx); err != nil {
		return "", err
	}
	return Removed(r.Store.View(), id), nil
}

// Add records a removal. It is idempotent.
func (r Removals) Add(ctx context.Context, m consensus.Member) error {
	op, err := r.CreateOp(RemovedServer(m, time.Now()))
	if err != nil {
		return err
	}
	results, err := r.Raft.Propose(ctx, []fsm.Op{op})
	if err != nil {
		return err
	}
	err = results[0].Err
	if errors.Is(err, fsm.ErrExists) {
		return nil
	}
	return err
}
