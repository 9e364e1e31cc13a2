package consensus

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// silenceMeter finds false alarms. It measures for how long this server, as the leader, is out of touch with a majority.
// That covers its own stalls, its followers' stalls and the network. A leader that dies measures nothing, and a single
// slow follower does not count. It is used by one goroutine.
type silenceMeter struct {
	members *membership
	timers  *timers

	// contact is when a majority had answered last. It is zero while this server follows another.
	contact time.Time
	term    uint64 // at contact
	answers map[raft.ServerID]lastAnswer
}

// lastAnswer dates a server's last answer by the monotonic clock, so that a step of the wall clock is no silence.
type lastAnswer struct{ wall, noticed time.Time }

// loop measures until the server closes.
func (m *silenceMeter) loop() {
	l := m.members.leadership
	for {
		changed := l.changed.wait()
		wait := time.Hour
		if l.leads() {
			m.asLeader(time.Now())
			wait = m.timers.floor.Heartbeat / checksPerTimeout
		} else if _, leader := l.raft.LeaderWithID(); leader != "" && leader != l.self.id && !m.contact.IsZero() {
			m.ended(time.Now())
			m.contact = time.Time{}
		}
		if !sleep.OrWake(l.life.ctx, wait, changed) {
			return
		}
	}
}

func (m *silenceMeter) asLeader(now time.Time) {
	voters := m.members.voters()
	if m.contact.IsZero() || len(voters) < 2 {
		m.contact, m.term, m.answers = now, m.members.raft.CurrentTerm(), map[raft.ServerID]lastAnswer{}
		return
	}
	var noticed []time.Time
	for _, v := range voters {
		last := m.answers[v.ID]
		if wall := m.members.trans.heard(v.ID); v.ID == m.members.leadership.self.id || !wall.Equal(last.wall) {
			last = lastAnswer{wall, now}
			m.answers[v.ID] = last
		}
		noticed = append(noticed, last.noticed)
	}
	slices.SortFunc(noticed, time.Time.Compare)
	if contact := noticed[len(voters)-quorum(len(voters))]; contact.After(m.contact) {
		m.ended(contact)
		m.contact, m.term = contact, m.members.raft.CurrentTerm()
	}
}

// ended raises the timeouts above a silence, unless the death of other servers has caused it. They leave their floor
// only if the silence has cost this server its leadership.
func (m *silenceMeter) ended(end time.Time) {
	began := m.contact
	term := m.term
	l := m.members.leadership
	silence := end.Sub(began)
	level := m.timers.needed(silence, func(t Timing) time.Duration { return t.Lease })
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
			m.timers.raise(level, fmt.Sprintf("the leader heard no majority for %s", silence.Round(time.Millisecond)))
		}
	})
}
