package consensus

import (
	"context"
	"fmt"
	"time"

	"github.com/holt-project/holt/server/consensus/disk"
)

// diskWatch says how a server reacts to its disk.
func diskWatch(s *Server) disk.Watch {
	limits := func() (slow, dead time.Duration) {
		t := s.cfg.timers.now()
		return t.SlowDisk, t.Disk
	}
	return disk.Watch{Limits: limits, Fatal: s.cfg.Fatal, OnSlow: func() { evadeDisk(s) },
		Wrote: func(took time.Duration, small bool) { noteWrite(s, took, small) }}
}

// evadeDisk gives leadership away while a write of this server hangs: the others need not wait until it is given up.
func evadeDisk(s *Server) {
	s.cfg.Log.Warn("the disk is slow", "a write takes longer than", s.cfg.timers.now().SlowDisk)
	if !s.assembled.Load() || !s.leadership.leads() {
		return
	}
	s.life.spawn(func() {
		ctx, cancel := s.life.bounded(context.Background())
		defer cancel()
		if err := s.handover.evade(ctx); err != nil {
			s.cfg.Log.Warn("no other server can lead instead", "error", err)
		}
	})
}

// noteWrite takes note of a write that has ended. A leader's slow write was a false alarm: where all disks are alike,
// leadership would only go round.
func noteWrite(s *Server, took time.Duration, small bool) {
	if small {
		s.syncs.Note(took)
	}
	level := s.cfg.timers.needed(took, func(t Timing) time.Duration { return t.SlowDisk })
	if level > 0 && s.assembled.Load() && s.leadership.leads() && len(s.members.voters()) > 1 {
		s.cfg.timers.raise(level, fmt.Sprintf("a write of the leader took %s", took.Round(time.Millisecond)))
	}
}
