package consensus

import (
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// calmStep is how long the cluster must be calm for the timeouts to shrink by one level.
	calmStep = 2 * time.Minute
	// headroom is the ratio of a grown timeout to the longest recent wait.
	headroom = 2
	// maxRise bounds the levels that one wait adds, so a single accident costs little.
	maxRise = 2
	// longestFalseAlarm separates a stall from an outage.
	longestFalseAlarm = 10 * time.Second
	// minExtension is the shortest extension of the raised timeouts that is worth asking the other servers about.
	minExtension = calmStep / 10
)

// timers holds the current timeouts. Level 0, the floor, is Config.Timing, and each level doubles the heartbeat timeout.
// The level drops by one after each calmStep. So the only state is the time at which level 0 will be reached again, and
// servers agree on a level by taking the latest such time. Any goroutine may use it.
type timers struct {
	floor Timing
	top   int // the highest level
	log   *slog.Logger

	mu      sync.Mutex
	calmAt  time.Time      // guarded by mu, like the rest
	library *libraryConfig // nil until raft runs
	applied int            // the level that the library has
}

func newTimers(floor Timing, log *slog.Logger) *timers {
	t := &timers{floor: floor, log: log}
	for floor.Heartbeat > 0 && floor.Heartbeat<<t.top < floor.MaxHeartbeat {
		t.top++
	}
	return t
}

// at returns the timeouts of a level.
func (t *timers) at(level int) Timing {
	timing := t.floor
	added := max(0, min(timing.Heartbeat<<level, timing.MaxHeartbeat)-timing.Heartbeat)
	timing.Heartbeat += added
	timing.Lease += added
	timing.Election = max(timing.Election, timing.Heartbeat)
	timing.SlowDisk += 2 * added
	timing.Disk += 4 * added
	return timing
}

// now returns the current timeouts.
func (t *timers) current() Timing { return t.at(t.level()) }

func (t *timers) level() int { return levelOf(t.calmIn()) }

// levelOf returns the number of calmSteps in calmIn, rounded up.
func levelOf(calmIn time.Duration) int { return int((calmIn + calmStep - 1) / calmStep) }

// calmIn is how long the cluster must stay calm until the timeouts are at their floor.
func (t *timers) calmIn() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(0, time.Until(t.calmAt))
}

// levelFor returns the level at which a timeout would outlast the given wait, or 0 if the wait changes nothing. timeout
// selects the timeout from a Timing. At the floor, only a wait that exceeded the timeout counts. Raised timeouts also react to
// near misses, so they stay raised while the machines are slow.
func (t *timers) levelFor(wait time.Duration, timeout func(Timing) time.Duration) int {
	calmIn := t.calmIn()
	atFloor := calmIn == 0
	if atFloor && wait <= timeout(t.floor) {
		return 0
	}
	if wait > longestFalseAlarm {
		return 0
	}

	maxLevel := min(t.top, levelOf(calmIn)+maxRise)
	level := 0
	for level < maxLevel && timeout(t.at(level)) < headroom*wait {
		level++
	}
	if time.Duration(level)*calmStep < calmIn+minExtension {
		return 0
	}
	return level
}

// raise keeps the timeouts at least at level for one calmStep.
func (t *timers) raise(level int, cause string) {
	t.extend(time.Now().Add(time.Duration(level)*calmStep), cause)
}

// extend delays the return to the floor until calmAt, unless it is later already.
func (t *timers) extend(calmAt time.Time, cause string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !calmAt.After(t.calmAt) {
		return
	}
	t.calmAt = calmAt
	if latest := time.Now().Add(time.Duration(t.top) * calmStep); calmAt.After(latest) {
		t.calmAt = latest
	}
	t.applyLocked(cause)
}

// attach lets the running raft follow the timeouts.
func (t *timers) attach(r *raft.Raft) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.library, err = configOf(r)
	return err
}

// shrink passes the current timeouts to the library, because they drop as time passes.
func (t *timers) shrink() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applyLocked("the cluster has been calm")
}

func (t *timers) applyLocked(cause string) {
	if t.library == nil {
		return
	}
	level := levelOf(max(0, time.Until(t.calmAt)))
	timing := t.at(level)
	t.library.setTimeouts(timing)
	if level != t.applied {
		t.log.Info("the election timeouts have changed", "heartbeat", timing.Heartbeat, "before", t.at(t.applied).Heartbeat, "cause", cause)
		t.applied = level
	}
}
