package consensus

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// leadership tracks which server is the leader, and prepares this server to act as one.
type leadership struct {
	cfg  Config
	life *lifetime
	raft *raft.Raft
	self *serverID

	changed signal        // raised when the role or the leader changes
	settled atomic.Uint64 // the last term in which this server led and committed an entry
	// elected is when this server last became the leader.
	elected atomic.Pointer[time.Time]
}

func newLeadership(cfg Config, life *lifetime, raft *raft.Raft, self *serverID) *leadership {
	l := &leadership{cfg: cfg, life: life, raft: raft, self: self}
	l.observe()
	return l
}

// observe raises l.changed whenever raft's role or leader changes. The library drops an event if the channel is full, but
// no change is missed, because the event that is still in the channel wakes all waiters afterwards.
func (l *leadership) observe() {
	events := make(chan raft.Observation, 1)
	observer := raft.NewObserver(events, false, func(o *raft.Observation) bool {
		if o.Data == raft.Leader { // raft calls this before it does any work as the leader
			l.elected.Store(new(time.Now()))
		}
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	l.raft.RegisterObserver(observer)
	l.life.spawn(func() {
		defer l.raft.DeregisterObserver(observer)
		for {
			select {
			case <-events:
				l.changed.raise()
			case <-l.life.ctx.Done():
				l.changed.raise()
				return
			}
		}
	})
}

// missedHeartbeats is how many heartbeats a leader may miss before this server stops relying on it. The leader sends ten
// heartbeats in one heartbeat timeout.
const missedHeartbeats = 4

// leader implements Server.Leader.
func (l *leadership) leader() (name, address string, self bool) {
	if l.leads() {
		return l.cfg.Name, l.cfg.Address, true
	}
	a, id := l.raft.LeaderWithID()
	if id == l.self.id {
		return "", "", false // it has stepped down, and raft has not cleared the field yet
	}
	if l.leaderIsSilent(l.cfg.timers.current()) {
		return "", "", false
	}
	return nameOf(id), string(a), false
}

// leaderIsSilent reports whether the leader, which is another server, has been silent for too long to be relied on.
func (l *leadership) leaderIsSilent(t Timing) bool {
	return time.Since(l.raft.LastContact()) > silenceLimit(t)
}

func silenceLimit(t Timing) time.Duration { return missedHeartbeats * t.Heartbeat / 10 }

// leaderless reports whether raft neither leads nor follows a leader.
func (l *leadership) leaderless() bool {
	_, id := l.raft.LeaderWithID()
	return id == ""
}

func (l *leadership) leads() bool { return l.raft.State() == raft.Leader }

func (l *leadership) notLeader() error {
	name, address, _ := l.leader()
	return &NotLeaderError{Leader: name, Address: address}
}

// settle makes sure that this server, as the leader, has committed an entry of its own term and applied everything before
// it. Until then its commit index may be behind (Raft paper, section 8). It returns the term.
func (l *leadership) settle(ctx context.Context) (uint64, error) {
	term := l.raft.CurrentTerm()
	if !l.leads() {
		return 0, l.notLeader()
	}
	if l.settled.Load() == term || seededbugs.On(seededbugs.BarrierSkipped) {
		return term, nil
	}
	err := l.life.await(ctx, func() raft.Future { return l.raft.Barrier(l.life.request) })
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost),
		err == nil && l.raft.CurrentTerm() != term:
		return 0, l.notLeader()
	case err != nil:
		return 0, err
	}
	l.settled.Store(term)
	return term, nil
}
