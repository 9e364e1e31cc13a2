package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// ElectionWindow is the period for which Status counts elections.
	ElectionWindow = 10 * time.Minute
	// stuckElections is how many election timeouts may pass without a leader, although a majority answers.
	stuckElections = 8
)

// electionMeter counts elections, and raises the timeouts if votes keep arriving too late.
type electionMeter struct {
	members *membership
	timers  *timers

	mu  sync.Mutex
	won []time.Time // guarded by mu; when this server first saw each new leader
}

// loop runs until the server closes.
func (m *electionMeter) loop() {
	l := m.members.leadership
	var lastLeaderTerm uint64 // the last term in which this server saw a leader
	var stuckSince time.Time  // since when a majority answers and has no leader
	for {
		changed := l.changed.wait()
		wait := exchangeInterval
		term := l.raft.CurrentTerm()
		switch {
		case !l.leaderless():
			if lastLeaderTerm != 0 && term != lastLeaderTerm {
				m.count(time.Now())
			}
			lastLeaderTerm = term
			stuckSince = time.Time{}
			wait = time.Hour
		case !m.majorityIsLeaderless():
			stuckSince = time.Time{}
		case stuckSince.IsZero():
			stuckSince = time.Now()
		case time.Since(stuckSince) > stuckElections*m.timers.current().Election:
			stuckSince = time.Time{}
			m.timers.raise(m.timers.level()+1, "elections keep failing even though a majority of the servers is reachable")
		}
		if !sleep.OrWake(l.life.ctx, wait, changed) {
			return
		}
	}
}

// majorityIsLeaderless reports whether this server is a voter, and a majority of the voters responds but has no leader.
func (m *electionMeter) majorityIsLeaderless() bool {
	ctx, cancel := context.WithTimeout(m.members.life.ctx, messageTimeout)
	defer cancel()
	return m.members.isVoter(m.members.leadership.self.id) &&
		m.members.peers.majorityReports(ctx, m.members.voters(), func(r timersReport) bool { return r.Leaderless })
}

// count adds the given elections, and returns how many there were within ElectionWindow.
func (m *electionMeter) count(won ...time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.won = append(m.won, won...)
	m.won = slices.DeleteFunc(m.won, func(at time.Time) bool { return time.Since(at) > ElectionWindow })
	return len(m.won)
}
