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

// promote makes the member of that ID a voter.
func (m *membership) promote(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	defer m.changing.take()()
	for _, s := range m.configured() { // only place changes an address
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

// caughtUp asks the non-voters for their progress, and returns which have kept up for promotionStable.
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
		a, err := p.ask(ctx, server)
		if err != nil || a.Term != term || goal == 0 || a.Health.Applied < goal {
			delete(p.since, server.ID)
			continue
		}
		now := time.Now()
		since, ok := p.since[server.ID]
		if !ok {
			since, p.since[server.ID] = now, now
		}
		ready[server.ID] = now.Sub(since) >= promotionStable
	}
	return ready
}

// ask asks a non-voter for its health, unless it does not even answer heartbeats.
func (p *promoter) ask(ctx context.Context, server raft.Server) (answer, error) {
	if !p.members.hears(server.ID) {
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

	// heard is when each member was heard of last: not before this leader saw it first.
	heard map[raft.ServerID]time.Time
}

func (a *autopilot) run(ctx context.Context) {
	for {
		changed := a.members.changed.wait()
		servers := a.members.servers()
		d := decide(a.policy, string(a.members.leadership.self.id), a.states(ctx, servers), time.Now())
		err := a.act(ctx, d)
		if err != nil && ctx.Err() == nil {
			a.log.Warn("the members could not be changed; it is tried again", "promote", d.promote, "remove", d.remove, "error", err)
		}
		wait := autopilotTick
		if err == nil && len(servers) > len(a.members.voters()) {
			wait = promotionTick
		}
		if !sleep.OrWake(ctx, wait, changed) {
			return
		}
	}
}

func (a *autopilot) states(ctx context.Context, servers []raft.Server) []serverState {
	caughtUp := a.promoter.caughtUp(ctx)
	now := time.Now()
	var seen []serverState
	heard := map[raft.ServerID]time.Time{}
	for _, s := range servers {
		answered := a.members.trans.heard(s.ID)
		last, known := a.heard[s.ID]
		switch {
		case !known, a.policy.Alive != nil && a.policy.Alive(nameOf(s.ID)):
			last = now
		case answered.After(last):
			last = answered
		}
		heard[s.ID] = last
		seen = append(seen, serverState{
			id: string(s.ID), voter: s.Suffrage == raft.Voter, live: a.members.hears(s.ID), silent: last,
			caughtUp: caughtUp[s.ID],
		})
	}
	a.heard = heard
	return seen
}

func (a *autopilot) act(ctx context.Context, d decision) error {
	switch {
	case d.promote != "":
		if err := a.members.promote(ctx, raft.ServerID(d.promote)); err != nil {
			return err
		}
		a.log.Info("a server has caught up, and votes", "server", d.promote)
	case d.remove != "":
		if err := a.members.removeDead(ctx, raft.ServerID(d.remove)); err != nil {
			return err
		}
		a.log.Info("a server was removed: nobody has heard of it", "server", d.remove, "for", a.policy.DeadAfter)
	}
	return nil
}

// removeDead takes out the server of that ID.
func (m *membership) removeDead(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	defer m.changing.take()()
	return m.take(ctx, id)
}
