package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus/disk"
)

// machine adapts an fsm.Store to raft.FSM. Raft calls all its methods from one goroutine.
type machine struct {
	store   *fsm.Store
	fatal   func(error)
	stop    <-chan struct{} // closed when the server closes
	digests *digests
	running atomic.Bool // false until startup has restored the state from disk
	failed  bool        // set by fail; it matters only if Fatal returns

	// The rest is nil in a recovery.
	closing context.Context // interrupts a snapshot that is being written
	startup *startup
	growth  *growth
}

// growth wakes the compactor each time a certain number of bytes of the log has been applied.
type growth struct {
	every int64         // bytes between two wake-ups
	since int64         // bytes applied since the last wake-up
	grown chan struct{} // has a buffer of one
}

func newGrowth(every int64) *growth { return &growth{every: every, grown: make(chan struct{}, 1)} }

func (g *growth) add(l *raft.Log) {
	if g == nil {
		return
	}
	g.since += entrySize(l)
	if g.since >= g.every {
		g.since = 0
		select {
		case g.grown <- struct{}{}:
		default: // a wake-up is already pending
		}
	}
}

// Apply implements raft.FSM. It returns []fsm.Result.
func (m *machine) Apply(l *raft.Log) any {
	if m.failed {
		return nil
	}
	// fail exits the process, because a server that skipped an entry would diverge from the others.
	if err := disk.Check(l); err != nil {
		return m.fail(fmt.Errorf("apply: %w", err))
	}
	results, err := m.store.Apply(l.Index, l.Data)
	if err != nil {
		return m.fail(fmt.Errorf("apply entry %d: %w", l.Index, err))
	}
	m.digests.add(m.store.View())
	m.growth.add(l)
	return results
}

// fail exits the process through Config.Fatal. If Fatal returns, as in a test, nothing more is applied, because a server
// that skips an entry has diverged.
func (m *machine) fail(err error) any {
	m.failed = true
	m.fatal(err)
	<-m.stop
	return nil
}

// StoreConfiguration implements raft.ConfigurationStore. It has nothing to do, because the library keeps the configuration
// itself. But only if this method exists does the library count configuration entries as applied, which it must do to take
// a snapshot right after one.
func (m *machine) StoreConfiguration(uint64, raft.Configuration) {}

// Snapshot implements raft.FSM.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if m.failed {
		return nil, errors.New("the state is incomplete, because a log entry could not be applied")
	}
	return snapshot{m.store.View(), cmp.Or(m.closing, context.Background())}, nil
}

// Restore implements raft.FSM. At startup, the library falls back to an older snapshot after a failure. On a running server
// a failure is fatal, because the leader would keep sending the same snapshot.
func (m *machine) Restore(from io.ReadCloser) error {
	defer from.Close()
	progress := &step{activity: "is loading a snapshot", unit: "bytes"}
	endStep := m.startup.begin(progress)
	defer endStep()

	if err := m.store.Restore(io.TeeReader(from, progress)); err != nil {
		if m.running.Load() {
			m.fail(fmt.Errorf("load the leader's snapshot: %w", err))
		}
		return err
	}
	m.digests.add(m.store.View())
	return nil
}

// snapshot is one view on its way to disk.
type snapshot struct {
	view    fsm.View
	closing context.Context
}

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := s.view.WriteTo(interruptible{s.closing, sink}); err != nil {
		_ = sink.Cancel() // the first error is the one to report
		return err
	}
	return sink.Close()
}

// interruptible is a writer that fails once its context has ended.
type interruptible struct {
	ctx context.Context
	to  io.Writer
}

// Write implements io.Writer.
func (w interruptible) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, ErrClosed
	}
	return w.to.Write(p)
}

// Release implements raft.FSMSnapshot.
func (s snapshot) Release() {}
