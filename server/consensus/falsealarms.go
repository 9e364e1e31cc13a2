package consensus

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// silenceMeter detects false alarms, in which a live leader seemed dead. It measures how long this server, as the leader,
// is out of touch with a majority. That covers its own stalls, its followers' stalls and the network. A leader that dies
// measures nothing, and a single slow follower does not count.
type silenceMeter struct {
	members *membership
	timers  *timers

	mu sync.Mutex // guards what follows
	// contact is when a majority last answered. It is zero while this server follows another.
	contact time.Time
	term    uint64 // this server's term at the time of contact
	answers map[raft.ServerID]lastAnswer
}

// lastAnswer is the time of a server's last answer. wall comes from the transport, and is only used to detect a new answer.
// noticed comes from the monotonic clock, so a jump of the wall clock is not mistaken for silence.
type lastAnswer struct{ wall, noticed time.Time }

// loop measures until the server closes. Only an answer or a new leader can end a silence, so it needs no timer.
func (m *silenceMeter) loop() {
	l := m.members.leadership
	m.members.trans.onHeartbeat.Store(new(m.measure))
	for {
		changed := l.changed.wait()
		m.measure()
		select {
		case <-changed:
		case <-l.life.ctx.Done():
			return
		}
	}
}

func (m *silenceMeter) measure() {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.members.leadership
	if l.leads() {
		m.measureAsLeader(time.Now())
		return
	}
	_, leader := l.raft.LeaderWithID()
	followsAnother := leader != "" && leader != l.self.id
	wasLeader := !m.contact.IsZero()
	if followsAnother && wasLeader {
		m.silenceEnded(time.Now())
		m.contact = time.Time{}
	}
}

// measureAsLeader checks whether a majority has answered since m.contact, which ends the current silence.
func (m *silenceMeter) measureAsLeader(now time.Time) {
	voters := m.members.voters()
	if m.contact.IsZero() || len(voters) < 2 {
		m.contact = now
		m.term = m.members.raft.CurrentTerm()
		m.answers = map[raft.ServerID]lastAnswer{}
		return
	}

	var noticed []time.Time
	for _, v := range voters {
		last := m.answers[v.ID]
		wall := m.members.trans.lastContact(v.ID)
		isSelf := v.ID == m.members.leadership.self.id
		if isSelf || !wall.Equal(last.wall) {
			last = lastAnswer{wall: wall, noticed: now}
			m.answers[v.ID] = last
		}
		noticed = append(noticed, last.noticed)
	}

	// Find the latest time since which a majority has answered.
	slices.SortFunc(noticed, time.Time.Compare)
	contact := noticed[len(voters)-quorum(len(voters))]
	if contact.After(m.contact) {
		m.silenceEnded(contact)
		m.contact = contact
		m.term = m.members.raft.CurrentTerm()
	}
}

// silenceEnded raises the timeouts so that they would outlast the silence from m.contact to end, unless the silence was
// caused by other servers being down. Timeouts that are at their floor rise only if the silence has cost this server its
// leadership.
func (m *silenceMeter) silenceEnded(end time.Time) {
	began := m.contact
	term := m.term
	l := m.members.leadership
	silence := end.Sub(began)
	level := m.timers.levelFor(silence, func(t Timing) time.Duration { return t.Lease })
	if level == 0 {
		return
	}
	l.life.spawn(func() {
		ctx, cancel := l.life.bounded(context.Background())
		defer cancel()
		if m.timers.level() == 0 {
			sleep.For(ctx, m.timers.floor.Lease) // after a stall, raft may need a moment to learn of its successor
			if l.leads() && l.raft.CurrentTerm() == term {
				return
			}
		}
		ranThroughout := func(r timersReport) bool {
			return r.Uptime > time.Since(began) || seededbugs.On(seededbugs.DeathIsFalseAlarm)
		}
		if m.members.peers.majorityReports(ctx, m.members.voters(), ranThroughout) {
			m.timers.raise(level, fmt.Sprintf("the leader did not hear from a majority for %s", silence.Round(time.Millisecond)))
		}
	})
}
