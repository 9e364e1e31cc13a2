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

// progressInterval is how often a starting server logs how far it is.
const progressInterval = 2 * time.Second

// ErrCatchingUp says that a server has not yet reached the cluster's state since its start.
var ErrCatchingUp = errors.New("this server is starting and has not caught up yet")

// CaughtUp fails with ErrCatchingUp, and says what the server is doing, until the local store has once shown every
// committed write. It waits for that until ctx ends. After the first success it always succeeds at once.
func (s *Server) CaughtUp(ctx context.Context) error {
	if s.reads.caughtUp.Load() || ctx.Err() == nil && s.reads.linearize(ctx) == nil {
		return nil
	}
	if outage := s.Outage(); outage != nil {
		return fmt.Errorf("%w: %w", ErrCatchingUp, outage)
	}
	return fmt.Errorf("%w: it %s", ErrCatchingUp, s.engine.startup.activity(s.reads))
}

// activity says why a server with a running raft has not caught up yet.
func (s *startup) activity(r *reads) string {
	if step := s.describe(); step != "" {
		return step
	}
	applied := r.store.View().Index()
	commit := r.raft.CommitIndex()
	commands := commandIndex{logs: r.entries.logs}
	if last, err := commands.upTo(commit, r.store); err == nil && applied < last {
		return fmt.Sprintf("replays the log, at entry %d of %d", applied, commit)
	}
	if name, _, _ := r.leadership.leader(); name != "" {
		return fmt.Sprintf("waits for entries from the leader %s, and has %d", name, r.raft.LastIndex())
	}
	return "waits for a leader, which needs a majority of the servers; holt member list shows them"
}

// startup tracks the long steps in which a server reads its state: the log's file, the entries, and a snapshot.
type startup struct {
	step atomic.Pointer[step] // nil between steps
}

// step is one long piece of work. Total is 0 if it is not known.
type step struct {
	does, unit string
	total      uint64
	done       atomic.Uint64
}

// begin starts a step, and returns the function that ends it. Steps may nest. A nil startup tracks nothing.
func (s *startup) begin(now *step) (end func()) {
	if s == nil {
		return func() {}
	}
	before := s.step.Swap(now)
	return func() { s.step.Store(before) }
}

// describe returns the present step with its progress, or "".
func (s *startup) describe() string {
	switch now := s.step.Load(); {
	case now == nil:
		return ""
	case now.unit == "":
		return now.does
	case now.total == 0:
		return fmt.Sprintf("%s, at %d %s", now.does, now.done.Load(), now.unit)
	default:
		return fmt.Sprintf("%s, at %d of %d %s", now.does, now.done.Load(), now.total, now.unit)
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

// verifiedLog is the log as disk.Verify reads it: once, and in order. It tells the sizedLog of each entry.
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
