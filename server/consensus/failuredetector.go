package consensus

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// leaderFailureDetector notices that the leader's process has ended: its machine refuses connections long before the
// heartbeat timeout. Once a majority of the voters has been refused, the server with the longest log stands for
// election. The detector keeps the pace of Config.Timing while the timeouts are grown. A leader that is slow or cut off
// is left to the timeouts.
type leaderFailureDetector struct {
	life       *lifetime
	leadership *leadership
	members    *membership
	handover   *handover
}

// checksPerTimeout is how often the detector checks in one heartbeat timeout. A check reads only memory unless the
// leader is silent.
const checksPerTimeout = 10

// loop checks until the server closes.
func (d *leaderFailureDetector) loop() {
	every := d.leadership.cfg.Timing.Heartbeat / checksPerTimeout
	tick := time.NewTicker(every)
	defer tick.Stop()
	var stood uint64 // the term that this server has ended last
	for tries := 0; ; {
		select {
		case <-tick.C:
		case <-d.life.ctx.Done():
			return
		}
		term := d.members.raft.CurrentTerm()
		lost := d.lost()
		if lost == "" || term == stood || !d.members.votes(d.leadership.self.id) {
			tries = 0
			continue
		}
		// Each server ahead of this one gets half an election timeout. On a slow machine, the election may have begun meanwhile.
		if place, agreed := d.place(lost); agreed && tries >= place*checksPerTimeout/2 && d.members.raft.CurrentTerm() == term {
			stood = term
			d.leadership.cfg.Log.Info("the leader has gone: this server stands for election", "leader", nameOf(lost))
			d.handover.stand()
		}
		tries++
	}
}

// lost is the leader that no longer leads, as far as this server can tell. It is empty otherwise.
func (d *leaderFailureDetector) lost() raft.ServerID {
	cfg := d.leadership.cfg
	address, id := d.members.raft.LeaderWithID()
	if id == "" || id == d.leadership.self.id || !d.leadership.doubted(cfg.Timing) {
		return ""
	}
	// Raft waits for up to three heartbeat timeouts. That is too long once they are grown, and the lease is over after one.
	if grown := cfg.timers.now().Heartbeat; grown > cfg.Timing.Heartbeat && time.Since(d.members.raft.LastContact()) > grown {
		return id
	}
	ctx, cancel := context.WithTimeout(d.life.ctx, cfg.Timing.Election)
	defer cancel()
	a, err := d.members.peers.ask(ctx, string(address), askTimers)
	resigned := err == nil && a.Timers != nil && a.Timers.Leaderless // it has stepped down, or has been restarted at once
	if !resigned && !errors.Is(err, syscall.ECONNREFUSED) {
		return ""
	}
	return id
}

// place counts the servers that stand for election before this one, ordered by log length and then by ID. agreed says
// whether a majority of the voters has lost the leader.
func (d *leaderFailureDetector) place(lost raft.ServerID) (place int, agreed bool) {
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
		if r.err == nil && r.Lost == string(lost) {
			witnesses = append(witnesses, witness{r.server.ID, r.Last})
		}
	}
	slices.SortFunc(witnesses, func(a, b witness) int { return cmp.Or(cmp.Compare(b.last, a.last), cmp.Compare(a.id, b.id)) })
	return slices.Index(witnesses, self), len(witnesses) > len(voters)/2
}
