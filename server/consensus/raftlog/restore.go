package raftlog

import (
	"context"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

// Restore is the view of the Raft log that restoring a backup needs.
type Restore struct{ Raft *consensus.Server }

// ProposeCommand proposes one step of a restore.
func (l Restore) ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error) {
	return l.Raft.ProposeCommand(ctx, c)
}

// Stores fails unless all servers can store the resource.
func (l Restore) Stores(ctx context.Context, resource string) error {
	return l.Raft.Group().AllStore(ctx, resource)
}
