package raftlog

import (
	"context"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

// State is the local store, together with a way to bring it up to date.
type State struct {
	Store *fsm.Store
	Raft  *consensus.Server
}

// View returns this server's current view, which may be stale.
func (s State) View() fsm.View { return s.Store.View() }

// Linearize waits until the store has every committed write, for as long as a client's request may wait for a leader.
func (s State) Linearize(ctx context.Context) error { return s.Raft.LinearizeForClient(ctx) }
