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
	return &Group{cfg: s.cfg, store: s.store, members: s.members, handover: s.handover, gate: s.proposer.gate}
}

// Members is Server.Members.
func (g *Group) Members() []Member { return g.members.list() }

// Leader is Server.Leader.
func (g *Group) Leader() (name, address string, self bool) { return g.members.leadership.leader() }

// Observe asks all members for their state. Any server can do it. Without a leader, it asks the members that this server
// knows.
func (g *Group) Observe(ctx context.Context) []Observed { return g.members.observe(ctx, g.store) }

// ReportFloatingIP sets the source of this server's Health.FloatingIP. Any goroutine may call report, which must not block.
func (g *Group) ReportFloatingIP(report func() string) { g.members.floatingIP.Store(&report) }

// Removable checks whether a server can be removed. It fails with ErrNotMember, with ErrLastVoter, or with ErrQuorumAtRisk
// if too few of the other voters answer to form a majority. It works only on the leader.
func (g *Group) Removable(ctx context.Context, name string) error {
	return g.members.removable(ctx, name)
}

// AllStore fails with ErrUnsupportedResource unless every member knows the resource. It works only on the leader.
func (g *Group) AllStore(ctx context.Context, resource string) error {
	return g.gate.checkResource(ctx, resource)
}

// CheckReplacement fails with ErrIncompatible unless a build with these capabilities can take this server's place, and
// every member can read the formats that it writes. The second check is needed because an upgrade may skip some members,
// and this server may have to roll back.
func (g *Group) CheckReplacement(c *Capabilities) error {
	members := g.Observe(g.members.life.ctx)
	unlock := g.members.changing.lock()
	defer unlock()
	// Neither check changes anything, so both run, and the error lists every obstacle.
	admitErr := g.gate.admit(c)
	readErr := c.readBy(members)
	return errors.Join(admitErr, readErr)
}

// Remove removes the server from the cluster, even if the cluster then loses its quorum; call Removable first to check. It
// works only on the leader, and is idempotent.
func (g *Group) Remove(ctx context.Context, name string) error { return g.members.remove(ctx, name) }

// Transfer hands leadership to the named server, or to the voter with the newest log if name is empty. It works only on the
// leader. It returns when the new leader is known, or one election timeout after this server has stepped down. It fails
// with ErrNotMember, or with ErrNoTransferTarget if the target is not a voter, does not answer or does not win the
// election.
func (g *Group) Transfer(ctx context.Context, name string) error {
	ctx, cancel := g.members.life.bounded(ctx)
	defer cancel()
	return g.handover.transfer(ctx, name)
}

// Promote waits until the named non-voter has caught up, and then makes it a voter. It works only on the leader, and is
// idempotent.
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
		// A server that does not answer counts as not caught up, so the wait continues until ctx ends.
		caughtUp := p.caughtUp(ctx)
		if caughtUp[server.ID] {
			return g.members.promote(ctx, server.ID)
		}
		if !sleep.For(ctx, promotionTick) {
			return context.Cause(ctx)
		}
	}
}

// RunAutopilot promotes non-voters that have caught up and removes dead servers according to p, until ctx ends. It makes
// one change at a time. The leader runs it as one of its services.
func (g *Group) RunAutopilot(ctx context.Context, p Policy) {
	a := &autopilot{
		policy:   p,
		members:  g.members,
		log:      g.cfg.Log.With("service", "members"),
		promoter: promoter{members: g.members, since: map[raft.ServerID]time.Time{}},
	}
	a.run(ctx)
}
