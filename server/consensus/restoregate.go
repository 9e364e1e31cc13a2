package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
)

// ObjectStaging is the rule that fsm.Stage may carry Objects, by which a backup of any size is restored.
const ObjectStaging Feature = "object-staging"

// AllStore fails with ErrUnsupportedResource unless every member knows the resource. Only the leader can tell.
func (g *Group) AllStore(ctx context.Context, resource string) error {
	return g.gate.checkResource(ctx, resource)
}

// admitAfterRestore fails with ErrIncompatible if the joiner cannot read what a restore has left in the log.
func (g *kindGate) admitAfterRestore(joiner *Capabilities) error {
	if slices.Contains(joiner.Features, ObjectStaging) {
		return nil
	}
	first, err := g.logs.FirstIndex()
	if err != nil {
		return err
	}
	commands := func(yield func([]byte) bool) {
		for i := max(first, 1); i <= g.members.raft.LastIndex() && err == nil; i++ {
			var entry raft.Log
			err = g.logs.GetLog(i, &entry)
			switch {
			case errors.Is(err, raft.ErrLogNotFound): // compacted meanwhile
				err = nil
			case err == nil && entry.Type == raft.LogCommand && !yield(entry.Data):
				return
			}
		}
	}
	if g.store.View().Staged() != "" || fsm.MayNeedObjectStaging(commands) {
		return fmt.Errorf("%w: it cannot read a restore that is still in the cluster's log: use the cluster's version", ErrIncompatible)
	}
	return err
}
