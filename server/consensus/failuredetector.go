package consensus

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/sleep"
)

// leaderFailureDetector notices that the leader's process has exited, because its machine refuses connections long before
// the heartbeat timeout. Once a majority of the voters has seen that, the server with the longest log starts an election.
// The detector keeps the pace of Config.Timing even while the timeouts are raised. A leader that is slow or partitioned is
// left to the timeouts.
type leaderFailureDetector struct {
	life       *lifetime
	leadership *leadership
	members    *membership
	handover   *handover
}

// checksPerTimeout is how often the detector checks on a silent leader in one heartbeat timeout.
const checksPerTimeout = 10

// loop checks on the leader until the server closes.
func (d *leaderFailureDetector) loop() {
	var endedTerm uint64 // the last term that this server ended by starting an election
	checksWithoutLeader := 0
	for d.awaitNextCheck() {
		term := d.members.raft.CurrentTerm()
		lost := d.lostLeader()
		if lost == "" || term == endedTerm || !d.members.isVoter(d.leadership.self.id) {
			checksWithoutLeader = 0
			continue
		}

		// Each server that ranks ahead of this one gets half a heartbeat timeout to start the election first.
		rank, majorityAgrees := d.rank(lost)
		isMyTurn := checksWithoutLeader >= rank*checksPerTimeout/2
		// Check the term again, because on a slow machine an election may have begun in the meantime.
		if majorityAgrees && isMyTurn && d.members.raft.CurrentTerm() == term {
			endedTerm = term
			d.leadership.cfg.Log.Info("the leader is gone; starting an election", "leader", nameOf(lost))
			d.handover.startElection()
		}
		checksWithoutLeader++
	}
}

// awaitNextCheck sleeps until the leader can have been silent for too long. It returns false if the server has closed.
func (d *leaderFailureDetector) awaitNextCheck() bool {
	l := d.leadership
	changed := l.changed.wait()
	if l.leads() {
		return sleep.OrWake(d.life.ctx, time.Hour, changed)
	}
	timing := l.cfg.Timing
	untilSilent := silenceLimit(timing) - time.Since(d.members.raft.LastContact())
	return sleep.For(d.life.ctx, max(untilSilent, timing.Heartbeat/checksPerTimeout))
}

// lostLeader returns the ID of the leader if, as far as this server can tell, it has stopped leading. Otherwise it returns
// "".
func (d *leaderFailureDetector) lostLeader() raft.ServerID {
	cfg := d.leadership.cfg
	address, id := d.members.raft.LeaderWithID()
	if id == "" || id == d.leadership.self.id || !d.leadership.leaderIsSilent(cfg.Timing) {
		return ""
	}

	// Raft waits for up to three heartbeat timeouts. That is too long once the timeouts are raised, and the leader's lease has
	// expired after one.
	timeout := cfg.timers.current().Heartbeat
	isRaised := timeout > cfg.Timing.Heartbeat
	if isRaised && time.Since(d.members.raft.LastContact()) > timeout {
		return id
	}

	ctx, cancel := context.WithTimeout(d.life.ctx, cfg.Timing.Election)
	defer cancel()
	a, err := d.members.peers.ask(ctx, string(address), askTimers)
	resigned := err == nil && a.Timers != nil && a.Timers.Leaderless // it has stepped down, or has already restarted
	// A refused connection shows that the leader's process is gone. Other errors, such as a timeout, prove nothing.
	if !resigned && !errors.Is(err, syscall.ECONNREFUSED) {
		return ""
	}
	return id
}

// rank returns the number of servers that should start an election before this one. The servers that have lost the leader
// are ordered by log length, and then by ID. majorityAgrees reports whether they are a majority of the voters.
func (d *leaderFailureDetector) rank(lost raft.ServerID) (rank int, majorityAgrees bool) {
	type witness struct {
		id   raft.ServerID
		last uint64
	}
	ctx, cancel := context.WithTimeout(d.life.ctx, d.leadership.cfg.Timing.Election)
	defer cancel()
	voters := d.members.voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool { return s.ID == lost })
	self := witness{d.leadership.self.id, d.members.raft.LastIndex()}
	witnesses := []witness{self}
	for r := range d.members.peers.askAll(ctx, others, askLost) {
		// A server that does not answer is not counted as a witness.
		if r.err == nil && r.Lost == string(lost) {
			witnesses = append(witnesses, witness{r.server.ID, r.Last})
		}
	}
	slices.SortFunc(witnesses, func(a, b witness) int { return cmp.Or(cmp.Compare(b.last, a.last), cmp.Compare(a.id, b.id)) })
	return slices.Index(witnesses, self), len(witnesses) > len(voters)/2
}
