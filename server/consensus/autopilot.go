package consensus

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// promotionTick is how often the leader asks a non-voter for its progress. The non-voter must keep up for
	// promotionStable.
	promotionTick   = 50 * time.Millisecond
	promotionStable = 200 * time.Millisecond
	// autopilotTick is how often the leader checks the members when all are voters. A check reads only memory.
	autopilotTick = time.Second
)

// promote makes the member with this ID a voter.
func (m *membership) promote(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	unlock := m.changing.lock()
	defer unlock()
	for _, s := range m.configured() { // keep the configured address, which only setAddress may change
		if s.ID == id && s.Suffrage != raft.Voter {
			return m.change(ctx, func() raft.Future { return m.raft.AddVoter(id, s.Address, 0, m.life.request) })
		}
	}
	return nil
}

// promoter finds the non-voters that have caught up. It is used by one goroutine.
type promoter struct {
	members *membership
	goal    uint64                      // the leader's commit index at the previous check
	since   map[raft.ServerID]time.Time // since when each non-voter has reached every goal
}

// caughtUp asks the non-voters for their progress, and returns the ones that have kept up for promotionStable.
func (p *promoter) caughtUp(ctx context.Context) map[raft.ServerID]bool {
	commit := p.members.raft.CommitIndex()
	term := p.members.raft.CurrentTerm()
	goal := p.goal
	p.goal = commit
	ready := map[raft.ServerID]bool{}
	for _, server := range p.members.servers() {
		if server.Suffrage == raft.Voter {
			continue
		}
		// A server that does not answer counts as lagging, so its stable period starts over.
		a, err := p.ask(ctx, server)
		if err != nil || a.Term != term || goal == 0 || a.Health.Applied < goal {
			delete(p.since, server.ID)
			continue
		}
		now := time.Now()
		since, ok := p.since[server.ID]
		if !ok {
			since = now
			p.since[server.ID] = now
		}
		ready[server.ID] = now.Sub(since) >= promotionStable
	}
	return ready
}

// ask asks a non-voter for its health, unless it does not even answer heartbeats.
func (p *promoter) ask(ctx context.Context, server raft.Server) (answer, error) {
	if !p.members.inContact(server.ID) {
		return answer{}, ErrUnreachable
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout(p.members.leadership))
	defer cancel()
	return p.members.health(ctx, server)
}

// autopilot promotes and removes members during one term of leadership. It is used by one goroutine.
type autopilot struct {
	policy   Policy
	members  *membership
	promoter promoter
	log      *slog.Logger

	// lastHeard is when each member was last known to be alive. It is never earlier than when this leader first saw the
	// member.
	lastHeard map[raft.ServerID]time.Time
}

// run promotes and removes members until ctx is canceled. A failed change is logged, and the next round decides again.
func (a *autopilot) run(ctx context.Context) {
	for {
		changed := a.members.changed.wait()
		servers := a.members.servers()
		// states asks the non-voters for their progress. One that does not answer counts as not caught up.
		states := a.states(ctx, servers)
		d := decide(a.policy, string(a.members.leadership.self.id), states, time.Now())
		err := a.act(ctx, d)
		if err != nil && ctx.Err() == nil {
			a.log.Warn("failed to change the cluster's members; retrying", "promote", d.promote, "remove", d.remove, "error", err)
		}
		wait := sleep.ToBeat(autopilotTick)
		if err == nil && len(servers) > len(a.members.voters()) {
			wait = promotionTick // a non-voter is waiting for its promotion
		}
		if !sleep.OrWake(ctx, wait, changed) {
			return
		}
	}
}

// states returns the leader's view of each server, and updates a.lastHeard.
func (a *autopilot) states(ctx context.Context, servers []raft.Server) []serverState {
	caughtUp := a.promoter.caughtUp(ctx)
	now := time.Now()
	var states []serverState
	lastHeard := map[raft.ServerID]time.Time{}
	for _, s := range servers {
		answered := a.members.trans.lastContact(s.ID)
		last, known := a.lastHeard[s.ID]
		switch {
		case !known, a.policy.Alive != nil && a.policy.Alive(nameOf(s.ID)):
			last = now
		case answered.After(last):
			last = answered
		}
		lastHeard[s.ID] = last
		states = append(states, serverState{
			id:        string(s.ID),
			voter:     s.Suffrage == raft.Voter,
			live:      a.members.inContact(s.ID),
			lastHeard: last,
			caughtUp:  caughtUp[s.ID],
		})
	}
	a.lastHeard = lastHeard
	return states
}

func (a *autopilot) act(ctx context.Context, d decision) error {
	switch {
	case d.promote != "":
		if err := a.members.promote(ctx, raft.ServerID(d.promote)); err != nil {
			return err
		}
		a.log.Info("promoted a server to voter after it caught up", "server", d.promote)
	case d.remove != "":
		if err := a.members.removeDead(ctx, raft.ServerID(d.remove)); err != nil {
			return err
		}
		a.log.Info("removed a server that has been unreachable", "server", d.remove, "for", a.policy.DeadAfter)
	}
	return nil
}

// removeDead removes the server with this ID from the configuration.
func (m *membership) removeDead(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	unlock := m.changing.lock()
	defer unlock()
	return m.removeServer(ctx, id)
}
