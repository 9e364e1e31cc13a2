package consensus

import (
	"context"
	"fmt"
	"time"

	"github.com/holt-project/holt/server/consensus/disk"
)

// diskWatch returns the server's reactions to slow and failed disk writes.
func diskWatch(s *Server) disk.Watch {
	limits := func() (slow, dead time.Duration) {
		t := s.cfg.timers.current()
		return t.SlowDisk, t.Disk
	}
	return disk.Watch{
		Limits: limits,
		Fatal:  func(err error) { s.cfg.Fatal(withDiskAdvice(err, s.cfg.DataDir)) },
		OnSlow: func() { onSlowWrite(s) },
		Wrote:  func(took time.Duration, small bool) { noteWrite(s, took, small) },
	}
}

// onSlowWrite gives leadership away while one of this server's writes hangs, so that the cluster need not wait for the
// write to time out.
func onSlowWrite(s *Server) {
	s.cfg.Log.Warn("the disk is slow", "a write takes longer than", s.cfg.timers.current().SlowDisk)
	if !s.assembled.Load() || !s.leadership.leads() {
		return
	}
	s.life.spawn(func() {
		ctx, cancel := s.life.bounded(context.Background())
		defer cancel()
		if err := s.handover.forceElection(ctx); err != nil {
			s.cfg.Log.Warn("failed to hand leadership to another server", "error", err)
		}
	})
}

// noteWrite records a finished write. A slow write on the leader counts as a false alarm and raises the timeouts, because
// if all disks are equally slow, leadership would only move from one server to the next.
func noteWrite(s *Server, took time.Duration, small bool) {
	if small {
		s.syncs.Note(took)
	}
	level := s.cfg.timers.levelFor(took, func(t Timing) time.Duration { return t.SlowDisk })
	if level > 0 && s.assembled.Load() && s.leadership.leads() && len(s.members.voters()) > 1 {
		s.cfg.timers.raise(level, fmt.Sprintf("a disk write on the leader took %s", took.Round(time.Millisecond)))
	}
}
