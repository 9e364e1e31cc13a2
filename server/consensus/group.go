package consensus

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
)

// Group observes and changes the members, for the leader's autopilot and for administrators. Any goroutine may call its
// methods.
type Group struct {
	cfg      Config
	store    *fsm.Store
	members  *membership
	handover *handover
	gate     *kindGate
}

// Group returns the members as this server sees them.
func (s *Server) Group() *Group {
	return &Group{s.cfg, s.store, s.members, s.handover, s.proposer.gate}
}

// Members is Server.Members.
func (g *Group) Members() []Member { return g.members.list() }

// Leader is Server.Leader.
func (g *Group) Leader() (name, address string, self bool) { return g.members.leadership.leader() }

// Observe asks all members for their state. Any server can do it. Without a leader, it asks the members that this server
// knows.
func (g *Group) Observe(ctx context.Context) []Observed { return g.members.observe(ctx, g.store) }

// Removable checks whether a server can be removed. It fails with ErrNotMember, with ErrLastVoter, or with ErrQuorumAtRisk if
// the other voters that answer are no majority. Only the leader can tell.
func (g *Group) Removable(ctx context.Context, name string) error {
	return g.members.removable(ctx, name)
}

// CheckReplacement fails with ErrIncompatible unless a build with these capabilities can take this server's place, and
// every member reads the formats that it writes. An upgrade may leave members out, and this server may have to go back.
func (g *Group) CheckReplacement(c *Capabilities) error {
	members := g.Observe(g.members.life.ctx)
	defer g.members.changing.take()()
	return errors.Join(g.gate.admit(c), c.readBy(members))
}

// Remove takes the server out of the cluster, even if that costs the majority: see Removable. Only the leader can do
// it. It may be repeated.
func (g *Group) Remove(ctx context.Context, name string) error { return g.members.remove(ctx, name) }

// Transfer hands leadership to the named server, or to the voter with the newest log if name is empty. Only the leader can do
// it. It returns when the new leader is known, or an election time later. It fails with ErrNotMember, or with
// ErrNoTransferTarget if no target votes, answers and wins.
func (g *Group) Transfer(ctx context.Context, name string) error {
	ctx, cancel := g.members.life.bounded(ctx)
	defer cancel()
	return g.handover.give(ctx, name)
}

// Promote makes the non-voter of that name a voter once it has caught up; it waits for that. Only the leader can do
// it. It may be repeated.
func (g *Group) Promote(ctx context.Context, name string) error {
	p := promoter{members: g.members, since: map[raft.ServerID]time.Time{}}
	for {
		if !g.members.leadership.leads() {
			return g.members.leadership.notLeader()
		}
		server, err := g.members.find(name)
		if err != nil || server.Suffrage == raft.Voter {
			return err
		}
		if p.caughtUp(ctx)[server.ID] {
			return g.members.promote(ctx, server.ID)
		}
		if !sleep.For(ctx, promotionTick) {
			return context.Cause(ctx)
		}
	}
}

// RunAutopilot promotes non-voters that have caught up and removes dead servers as p says, until ctx ends. It makes one
// change at a time. It is a service of the leader.
func (g *Group) RunAutopilot(ctx context.Context, p Policy) {
	a := &autopilot{
		policy: p, members: g.members, log: g.cfg.Log.With("service", "members"),
		promoter: promoter{members: g.members, since: map[raft.ServerID]time.Time{}},
	}
	a.run(ctx)
}
