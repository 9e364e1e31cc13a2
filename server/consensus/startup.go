package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/sleep"
)

// progressInterval is how often a starting server logs its progress.
const progressInterval = 2 * time.Second

// ErrCatchingUp means that a server has not yet reached the cluster's state since its start.
var ErrCatchingUp = errors.New("this server is starting and has not caught up yet")

// CaughtUp waits until the local store has caught up with every committed write. If ctx ends first, it fails with
// ErrCatchingUp and a description of what the server is doing. After the first success it always succeeds at once.
func (s *Server) CaughtUp(ctx context.Context) error {
	if s.reads.caughtUp.Load() {
		return nil
	}
	if ctx.Err() == nil {
		// The error is dropped, because the messages below explain the delay better.
		if err := s.reads.linearize(ctx); err == nil {
			return nil
		}
	}
	if outage := s.Outage(); outage != nil {
		return fmt.Errorf("%w: %w", ErrCatchingUp, outage)
	}
	return fmt.Errorf("%w: it %s", ErrCatchingUp, s.engine.startup.activity(s.reads))
}

// activity explains why a server with a running raft has not caught up yet. The text completes a sentence that begins with
// "it".
func (s *startup) activity(r *reads) string {
	if step := s.describe(); step != "" {
		return step
	}
	applied := r.store.View().Index()
	commit := r.raft.CommitIndex()
	commands := commandIndex{logs: r.entries.logs}
	// If the log cannot be read, fall back to the more general descriptions below.
	if last, err := commands.upTo(commit, r.store); err == nil && applied < last {
		return fmt.Sprintf("is replaying the log, at entry %d of %d", applied, commit)
	}
	if name, _, _ := r.leadership.leader(); name != "" {
		return fmt.Sprintf("is waiting for entries from the leader (%s), and has received %d so far", name, r.raft.LastIndex())
	}
	return "is waiting for a leader, which needs a majority of the servers; run holt member list to see the servers"
}

// startup tracks the long steps in which a server reads its state: the log's file, the entries, and a snapshot.
type startup struct {
	step atomic.Pointer[step] // nil between steps
}

// step is one long piece of work.
type step struct {
	activity string // completes a sentence that begins with "it"
	unit     string // of total and done; empty if the step has no measurable progress
	total    uint64 // 0 if it is unknown
	done     atomic.Uint64
}

// begin starts a step, and returns the function that ends it. Steps may nest. A nil startup tracks nothing.
func (s *startup) begin(current *step) (end func()) {
	if s == nil {
		return func() {}
	}
	before := s.step.Swap(current)
	return func() { s.step.Store(before) }
}

// describe returns the current step with its progress, or "".
func (s *startup) describe() string {
	current := s.step.Load()
	switch {
	case current == nil:
		return ""
	case current.unit == "":
		return current.activity
	case current.total == 0:
		return fmt.Sprintf("%s, at %d %s", current.activity, current.done.Load(), current.unit)
	default:
		return fmt.Sprintf("%s, at %d of %d %s", current.activity, current.done.Load(), current.total, current.unit)
	}
}

// logProgress logs each change of the activity until the server has caught up or closes. A quick start logs nothing.
func logProgress(s *Server) {
	began := time.Now()
	logged := ""
	for sleep.For(s.life.ctx, progressInterval) {
		activity := s.engine.startup.describe()
		if s.assembled.Load() {
			if s.reads.caughtUp.Load() {
				break
			}
			activity = s.engine.startup.activity(s.reads)
		}
		if activity != "" && activity != logged {
			s.cfg.Log.Info("the server is catching up: it "+activity, "after", time.Since(began).Round(time.Second))
			logged = activity
		}
	}
}

// Write implements io.Writer. It counts the bytes.
func (s *step) Write(p []byte) (int, error) {
	s.done.Add(uint64(len(p)))
	return len(p), nil
}

// verifiedLog wraps the log while disk.Verify reads it. Verify reads each entry once and in order, so verifiedLog can fill
// the sizedLog and count the progress along the way.
type verifiedLog struct {
	*sizedLog
	step *step
}

// GetLog implements raft.LogStore.
func (v verifiedLog) GetLog(index uint64, l *raft.Log) error {
	err := v.LogStore.GetLog(index, l)
	if err == nil && l.Index == index {
		v.note(l)
		v.step.done.Add(1)
	}
	return err
}
