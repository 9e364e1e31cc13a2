package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/compat"
)

// kindGate keeps one invariant on the leader: every member knows every resource in the state and in the log. A server
// fails an op on an unknown resource and continues, so its state would silently differ from the others'.
//
// The first write of a resource needs the agreement of all members, and a joining server must know the resources in use.
// So a resource that has objects needs no check, and can be written while a member is down.
type kindGate struct {
	members *membership
	store   *fsm.Store
	logs    raft.LogStore
	// knownToAll is Config.KnownToAll.
	knownToAll func(fsm.View, string) bool

	// agreed holds the term in which all members were last found to know a resource. It also covers ops that have
	// passed the gate and are not in the log yet. It is guarded by members.changing.
	agreed map[string]uint64
}

// check returns an error for each rejected op, keyed by its position in ops. It sets IfTerm on the ops that depend on an
// agreement, because a later leader may admit other members.
func (g *kindGate) check(ctx context.Context, ops []fsm.Op) (rejected map[int]error) {
	var checked map[string]error
	term := g.members.raft.CurrentTerm()
	for i := range ops {
		op := &ops[i]
		resource := fsm.Family(ops[i].Resource)
		if op.Verb == fsm.Void || released.knows(resource) || g.inUse(resource) {
			continue
		}
		if checked == nil {
			checked = map[string]error{}
			rejected = map[int]error{}
		}
		err, done := checked[resource]
		if !done {
			err = g.agree(ctx, resource, term)
			checked[resource] = err
		}
		if err != nil {
			rejected[i] = err
		} else if op.IfTerm == 0 {
			op.IfTerm = term
		}
	}
	return rejected
}

// checkRestore requires that all members know the resources in the staged backup.
func (g *kindGate) checkRestore(ctx context.Context) error {
	contents, err := g.store.View().StagedContents()
	if err != nil {
		return err
	}
	for stored := range contents.Usage {
		if err := g.checkResource(ctx, stored); err != nil {
			return err
		}
	}
	return nil
}

func (g *kindGate) checkResource(ctx context.Context, stored string) error {
	resource := fsm.Family(stored)
	if released.knows(resource) || g.inUse(resource) {
		return nil
	}
	return g.agree(ctx, resource, g.members.raft.CurrentTerm())
}

// inUse reports whether the resource has objects, which proves that all members know it.
func (g *kindGate) inUse(resource string) bool {
	for range g.store.View().List(resource, "") {
		return true
	}
	return false
}

// agree fails with ErrUnsupportedResource unless every member knows the resource.
func (g *kindGate) agree(ctx context.Context, resource string, term uint64) error {
	var knowing []raft.ServerID
	for { // another round is needed only if a server has joined in the meantime
		agreed := g.record(resource, term, knowing)
		if agreed {
			return nil
		}
		for _, m := range g.members.observe(ctx, g.store) {
			switch {
			case m.Health == nil && g.knownToAll != nil && g.knownToAll(g.store.View(), resource):
				// It knew the resource when it last answered.
			case m.Health == nil:
				return fmt.Errorf("%w: server %s does not answer and may not support %s: start it, or remove it with holt member remove",
					ErrUnsupportedResource, m.Name, resource)
			case !m.Health.Capabilities.knows(resource):
				return fmt.Errorf("%w: server %s does not support %s: upgrade it first", ErrUnsupportedResource, m.Name, resource)
			}
			knowing = append(knowing, raft.ServerID(m.ID))
		}
	}
}

// record notes the agreement if knowing covers all members. It reports whether there is an agreement in this term.
func (g *kindGate) record(resource string, term uint64, knowing []raft.ServerID) bool {
	unlock := g.members.changing.lock()
	defer unlock()
	unasked := func(s raft.Server) bool { return !slices.Contains(knowing, s.ID) }
	if !slices.ContainsFunc(g.members.servers(), unasked) {
		g.agreed[resource] = max(g.agreed[resource], term)
	}
	return g.agreed[resource] >= term
}

// admit fails with compat.ErrTooOld, or with ErrIncompatible if a joining server could not reach the cluster's state. The
// caller holds members.changing.
func (g *kindGate) admit(joiner *Capabilities) error {
	if err := compat.CheckFeatures("this server's binary", joiner.Features); err != nil {
		return err
	}
	if err := joiner.canRead(g.members.capabilities); err != nil {
		return err
	}
	lacking := joiner.lacks(g.members.capabilities)
	if len(lacking) == 0 {
		return nil
	}
	for _, resource := range lacking {
		if g.inUse(resource) || g.agreed[resource] == g.members.raft.CurrentTerm() {
			return fmt.Errorf("%w: it does not support %s, which the cluster uses", ErrIncompatible, resource)
		}
	}
	return g.checkLog(lacking)
}

// checkLog fails with ErrIncompatible if the log mentions a lacking resource. A new member replays the log, so deleted
// objects count until their entries are compacted.
func (g *kindGate) checkLog(lacking []string) error {
	first, err := g.logs.FirstIndex()
	if err != nil {
		return err
	}
	for i := g.members.raft.LastIndex(); i >= max(first, 1); i-- {
		var entry raft.Log
		err := g.logs.GetLog(i, &entry)
		switch {
		case errors.Is(err, raft.ErrLogNotFound):
			return nil // compacted meanwhile
		case err != nil:
			return err
		case entry.Type != raft.LogCommand:
			continue
		}
		c, err := fsm.DecodeCommand(entry.Data)
		if err != nil { // all other commands belong to restores
			return fmt.Errorf("%w: it does not support %s, and the cluster's log includes a restored backup that may contain that kind", ErrIncompatible, lacking[0])
		}
		for _, op := range c.Ops {
			if slices.Contains(lacking, fsm.Family(op.Resource)) {
				return fmt.Errorf("%w: it does not support %s, which is still in the cluster's log", ErrIncompatible, op.Resource)
			}
		}
	}
	return nil
}
