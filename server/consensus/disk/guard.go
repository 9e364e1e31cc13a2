package disk

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// ErrWriteTimeout is passed to Watch.Fatal when a write hangs.
var ErrWriteTimeout = errors.New("the disk has not answered")

// Guard watches the writes of a Storage. It implements raft's log and stable store.
type Guard struct {
	raft.LogStore
	raft.StableStore
	watch Watch
}

// Watch configures what a Guard does about writes that fail or take too long.
type Watch struct {
	// Limits returns how long a write may take before OnSlow is called, and before Fatal is.
	Limits func() (slow, dead time.Duration)
	// OnSlow is called once for each slow write, and must not block for long. It may be nil.
	OnSlow func()
	// Wrote is called after each successful write. A small write shows the disk's latency. It may be nil.
	Wrote func(took time.Duration, small bool)
	// Fatal is called for a write that hangs or fails.
	Fatal func(error)
}

// NewGuard watches the writes of s.
func NewGuard(s Storage, w Watch) *Guard {
	return &Guard{LogStore: s.Log, StableStore: s.Stable, watch: w}
}

// graceDivisor sets aside the last tenth of a time limit as a grace period with its own timer. A process that was suspended
// for a long time finds its first timer expired when it resumes, although its disk may be healthy.
const graceDivisor = 10

// smallWrite is the size in bytes up to which a write's duration depends on the sync rather than on the throughput.
const smallWrite = 256 << 10

// startWatchdog calls onTimeout unless stop is called within limit. If the first timer fires late, the process was suspended,
// and the grace period grows by that delay, up to the whole limit.
func startWatchdog(limit time.Duration, onTimeout func()) (stop func()) {
	done := make(chan struct{})
	deadline := time.Now().Add(limit)
	grace := limit / graceDivisor
	timer := time.AfterFunc(limit-grace, func() {
		firedLateBy := time.Since(deadline) + grace
		select {
		case <-done:
		case <-time.After(min(grace+firedLateBy, limit)):
			onTimeout()
		}
	})
	return func() {
		timer.Stop()
		close(done)
	}
}

// write runs do under the watchdogs. what describes the operation for error messages.
func (g *Guard) write(what string, small bool, do func() error) error {
	if seededbugs.On(seededbugs.VoteNotPersisted) && strings.Contains(what, "LastVote") {
		return nil
	}
	slow, dead := g.watch.Limits()
	stopFatal := startWatchdog(dead, func() { g.watch.Fatal(fmt.Errorf("%s: %w for %v", what, ErrWriteTimeout, dead)) })
	defer stopFatal()
	if g.watch.OnSlow != nil {
		stopSlow := startWatchdog(slow, g.watch.OnSlow)
		defer stopSlow()
	}

	began := time.Now()
	err := do()
	if err != nil {
		// Fatal normally exits the process. If it returns, as in a test, the caller gets the error.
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
	return g.write("delete from the log", false, func() error { return g.LogStore.DeleteRange(from, to) })
}

// Set implements raft.StableStore.
func (g *Guard) Set(key, value []byte) error {
	return g.write("store "+string(key), true, func() error { return g.StableStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (g *Guard) SetUint64(key []byte, value uint64) error {
	return g.write("store "+string(key), true, func() error { return g.StableStore.SetUint64(key, value) })
}
