package disk

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// Guard watches the writes of a Storage. It is raft's log and stable store.
type Guard struct {
	raft.LogStore
	raft.StableStore
	watch Watch
}

// Watch tells what to do about writes that take too long, or fail.
type Watch struct {
	// Limits returns how long a write may take before OnSlow is called, and before Fatal is.
	Limits func() (slow, dead time.Duration)
	// OnSlow is called once for each slow write, and must not block for long. It may be nil.
	OnSlow func()
	// Wrote is called after each successful write. A small write shows the disk's latency. It may be nil.
	Wrote func(took time.Duration, small bool)
	// Fatal is also called for a write that fails.
	Fatal func(error)
}

// NewGuard watches the writes of s.
func NewGuard(s Storage, w Watch) *Guard {
	return &Guard{LogStore: s.Log, StableStore: s.Stable, watch: w}
}

// lastChance is the part of a limit, at its end, that is timed for itself: a process that was stopped for long, with its timers,
// finds the first one over when it goes on, and its disk may have been well.
const lastChance = 10

// smallWrite is the most bytes of a write whose time depends on the sync and not on the throughput.
const smallWrite = 256 << 10

// after calls late unless it is stopped within limit. If the first timer is overdue, the process has stood still, and
// the last chance grows by that time, up to the whole limit.
func after(limit time.Duration, late func()) (stop func()) {
	done := make(chan struct{})
	end := time.Now().Add(limit)
	timer := time.AfterFunc(limit-limit/lastChance, func() {
		overdue := time.Since(end) + limit/lastChance
		select {
		case <-done:
		case <-time.After(min(limit/lastChance+overdue, limit)):
			late()
		}
	})
	return func() {
		timer.Stop()
		close(done)
	}
}

func (g *Guard) write(what string, small bool, do func() error) error {
	if seededbugs.On(seededbugs.VoteNotPersisted) && strings.Contains(what, "LastVote") {
		return nil
	}
	slow, dead := g.watch.Limits()
	defer after(dead, func() { g.watch.Fatal(fmt.Errorf("%s: the disk has not answered for %v", what, dead)) })()
	if g.watch.OnSlow != nil {
		defer after(slow, g.watch.OnSlow)()
	}
	began := time.Now()
	err := do()
	if err != nil {
		g.watch.Fatal(fmt.Errorf("%s: %w", what, err))
	} else if g.watch.Wrote != nil {
		g.watch.Wrote(time.Since(began), small)
	}
	return err
}

// StoreLog implements raft.LogStore.
func (g *Guard) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (g *Guard) StoreLogs(logs []*raft.Log) error {
	size := 0
	for _, l := range logs {
		size += len(l.Data)
	}
	return g.write("append to the log", size <= smallWrite, func() error { return g.LogStore.StoreLogs(logs) })
}

// DeleteRange implements raft.LogStore.
func (g *Guard) DeleteRange(from, to uint64) error {
	return g.write("cut the log", false, func() error { return g.LogStore.DeleteRange(from, to) })
}

// Set implements raft.StableStore.
func (g *Guard) Set(key, value []byte) error {
	return g.write("store "+string(key), true, func() error { return g.StableStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (g *Guard) SetUint64(key []byte, value uint64) error {
	return g.write("store "+string(key), true, func() error { return g.StableStore.SetUint64(key, value) })
}
