package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
)

// healthTimeout limits the wait for one server's health. A server that takes longer is of no use to the others.
func healthTimeout(l *leadership) time.Duration {
	return max(2*time.Second, l.cfg.timers.current().Heartbeat)
}

// Health is a server's own report of its progress.
type Health struct {
	// Last is the index of the last entry in its log, and Applied is the index of the last entry that it has applied.
	Last    uint64 `json:"last"`
	Applied uint64 `json:"applied"`
	// Revision and Digest describe its store.
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"`
	// Capabilities shares its slices with other reports, so they must not be changed.
	Capabilities Capabilities `json:"capabilities"`
	// FloatingIP is the server's report to package floatingip on the leader. It is empty if the server has nothing to report.
	FloatingIP string `json:"floatingIP,omitempty"`
}

// Observed is a member with its health. Health is nil if the member does not answer under its own ID.
type Observed struct {
	Member
	Health *Health
}

func (m *membership) ownHealth(store *fsm.Store) Health {
	v := store.View()
	floatingIP := ""
	if report := m.floatingIP.Load(); report != nil {
		floatingIP = (*report)()
	}
	return Health{
		Last:         m.raft.LastIndex(),
		Applied:      m.raft.AppliedIndex(),
		Revision:     v.Revision(),
		Digest:       v.Digest(),
		Capabilities: *m.capabilities,
		FloatingIP:   floatingIP,
	}
}

// observe asks all members for their health in parallel. Health is nil for a member that does not answer.
func (m *membership) observe(ctx context.Context, store *fsm.Store) []Observed {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout(m.leadership))
	defer cancel()
	members := m.list()
	health := make([]chan *Health, len(members))
	for i, member := range members {
		health[i] = make(chan *Health, 1)
		if member.ID == string(m.leadership.self.id) {
			h := m.ownHealth(store)
			health[i] <- &h
			continue
		}
		asked := m.life.spawn(func() {
			a, err := m.health(ctx, raft.Server{ID: raft.ServerID(member.ID), Address: raft.ServerAddress(member.Address)})
			if err != nil {
				a.Health = nil
			}
			health[i] <- a.Health
		})
		if !asked {
			health[i] <- nil
		}
	}
	observed := make([]Observed, len(members))
	for i, member := range members {
		observed[i] = Observed{Member: member, Health: <-health[i]}
	}
	return observed
}

// health asks a server for its health. It fails with ErrUnreachable if a server with a different ID answers at the address.
func (m *membership) health(ctx context.Context, s raft.Server) (answer, error) {
	a, err := m.peers.ask(ctx, string(s.Address), askHealth)
	if err == nil && (a.ID != string(s.ID) || a.Health == nil) {
		err = ErrUnreachable
	}
	return a, err
}

// maxSilentTimeouts is how many heartbeat timeouts a server may be silent and still count as live.
const maxSilentTimeouts = 2

// inContact reports whether the server with this ID has recently answered this server, which must be the leader.
func (m *membership) inContact(id raft.ServerID) bool {
	return time.Since(m.trans.lastContact(id)) < m.maxSilence()
}

// isNewLeader reports whether this server has led for so short a time that a live follower may not have answered it yet.
func (m *membership) isNewLeader() bool {
	elected := m.leadership.elected.Load()
	return elected != nil && time.Since(*elected) < m.maxSilence()
}

func (m *membership) maxSilence() time.Duration {
	return maxSilentTimeouts * m.leadership.cfg.timers.current().Heartbeat
}

// countAnswering counts the servers that answer under their own ID, including this one if it is in the list.
func (m *membership) countAnswering(ctx context.Context, servers []raft.Server) int {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout(m.leadership))
	defer cancel()
	live := 0
	if slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == m.leadership.self.id }) {
		live++
	}
	for r := range m.peers.askAll(ctx, servers, askState) {
		if r.err == nil {
			live++
		}
	}
	return live
}
