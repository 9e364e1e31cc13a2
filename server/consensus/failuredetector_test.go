package consensus_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/server/consensus"
)

// TestEndOfTheLeaderIsSeen kills the leader of a cluster whose timers give everybody a lot of time: its followers do not
// wait for them, since they can see that it has gone.
func TestEndOfTheLeaderIsSeen(t *testing.T) {
	t.Parallel()
	stood := &messages{text: "the leader is gone; starting an election"}
	c := newCluster(t, 3, func(cfg *consensus.Config) {
		cfg.Timing.Heartbeat = 5 * time.Second
		cfg.Log = slog.New(stood)
	})
	c.write(create(t, "before", "x"))
	old := c.leader()
	ended, cancel := context.WithCancel(t.Context())
	cancel() // it hands over to nobody
	old.up = false
	if err := old.Close(ended); err != nil {
		t.Fatal(err)
	}
	c.write(create(t, "after", "x"))
	if c.leader() == old || stood.count.Load() == 0 {
		t.Errorf("%d servers have seen that %s has gone", stood.count.Load(), old.name)
	}
}

// messages counts the records of a log that say text.
type messages struct {
	text  string
	count atomic.Int32
}

func (*messages) Enabled(context.Context, slog.Level) bool { return true }

func (m *messages) Handle(_ context.Context, r slog.Record) error {
	if r.Message == m.text {
		m.count.Add(1)
	}
	return nil
}

func (m *messages) WithAttrs([]slog.Attr) slog.Handler { return m }

func (m *messages) WithGroup(string) slog.Handler { return m }
