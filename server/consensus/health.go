package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
)

// healthTimeout bounds the wait for one server's health: one that is slower is of no use to the others.
func healthTimeout(l *leadership) time.Duration {
	return max(2*time.Second, l.cfg.timers.now().Heartbeat)
}

// Health is how far a server is, in its own words.
type Health struct {
	// Last is the index of the last entry in its log, Applied that of the last that it has applied.
	Last    uint64 `json:"last"`
	Applied uint64 `json:"applied"`
	// Revision and Digest are its store's.
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"`
	// Capabilities is nil for a server of release v0.1.0. It must not be changed.
	Capabilities *Capabilities `json:"capabilities,omitempty"`
}

// Observed is a member with its health; nil if it does not answer under its own ID.
type Observed struct {
	Member
	Health *Health
}

func (m *membership) ownHealth(store *fsm.Store) Health {
	v := store.View()
	return Health{Last: m.raft.LastIndex(), Applied: m.raft.AppliedIndex(), Revision: v.Revision(), Digest: v.Digest(),
		Capabilities: m.capabilities}
}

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

// health asks the server of that ID, and no other that may be at its address.
func (m *membership) health(ctx context.Context, s raft.Server) (answer, error) {
	a, err := m.peers.ask(ctx, string(s.Address), askHealth)
	if err == nil && (a.ID != string(s.ID) || a.Health == nil) {
		err = ErrUnreachable
	}
	return a, err
}

// liveBeats is how many heartbeat timeouts a live server may be silent.
const liveBeats = 2

// hears tells whether the server of that ID has answered this one, the leader, just now.
func (m *membership) hears(id raft.ServerID) bool {
	return time.Since(m.trans.heard(id)) < liveBeats*m.leadership.cfg.timers.now().Heartbeat
}

// answering counts the servers that answer under their own ID.
func (m *membership) answering(ctx context.Context, servers []raft.Server) int {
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
