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
	won []time.Time // guarded by mu; when this server saw each new leader first
}

// loop runs until the server closes.
func (m *electionMeter) loop() {
	l := m.members.leadership
	var led uint64      // the last term in which this server saw a leader
	var stuck time.Time // since when a majority answers and has no leader
	for {
		changed := l.changed.wait()
		wait := exchangeInterval
		switch term := l.raft.CurrentTerm(); {
		case !l.leaderless():
			if led != 0 && term != led {
				m.count(time.Now())
			}
			led = term
			stuck = time.Time{}
			wait = time.Hour
		case !m.majorityIsLeaderless():
			stuck = time.Time{}
		case stuck.IsZero():
			stuck = time.Now()
		case time.Since(stuck) > stuckElections*m.timers.now().Election:
			stuck = time.Time{}
			m.timers.raise(m.timers.level()+1, "elections fail although a majority answers")
		}
		if !sleep.OrWake(l.life.ctx, wait, changed) {
			return
		}
	}
}

func (m *electionMeter) majorityIsLeaderless() bool {
	ctx, cancel := context.WithTimeout(m.members.life.ctx, messageTimeout)
	defer cancel()
	return m.members.votes(m.members.leadership.self.id) &&
		m.members.peers.majorityReports(ctx, m.members.voters(), func(r timersReport) bool { return r.Leaderless })
}

// count adds the given elections, and returns how many there were within ElectionWindow.
func (m *electionMeter) count(won ...time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.won = slices.DeleteFunc(append(m.won, won...), func(at time.Time) bool { return time.Since(at) > ElectionWindow })
	return len(m.won)
}
