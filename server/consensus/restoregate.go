package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
)

// ObjectStaging is the rule that fsm.Stage may carry Objects, which lets a backup of any size be restored.
const ObjectStaging Feature = "object-staging"

// AllStore fails with ErrUnsupportedResource unless every member knows the resource. It works only on the leader.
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

	var readErr error
	commands := func(yield func([]byte) bool) {
		for i := max(first, 1); i <= g.members.raft.LastIndex(); i++ {
			var entry raft.Log
			err := g.logs.GetLog(i, &entry)
			if errors.Is(err, raft.ErrLogNotFound) {
				continue // compacted in the meantime
			}
			if err != nil {
				readErr = err
				return
			}
			if entry.Type == raft.LogCommand && !yield(entry.Data) {
				return
			}
		}
	}
	// A read error stops the scan early. If nothing incompatible was found by then, that error keeps the joiner out.
	if g.store.View().Staged() != "" || fsm.MayNeedObjectStaging(commands) {
		return fmt.Errorf("%w: it cannot read a restore that is still in the cluster's log: install the version that the other servers run", ErrIncompatible)
	}
	return readErr
}
