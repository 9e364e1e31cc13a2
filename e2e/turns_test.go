package e2e

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// length is roughly how long a test takes. Longer tests start first, so that the run does not end with one long test.
type length int

const (
	short  length = iota
	medium        // more than 20 s
	long          // more than 45 s
)

// alone begins a test that must not have neighbours in this package. All such tests run first, one after the other.
func alone(t *testing.T) {
	t.Helper()
	programs = harness.RequirePrograms(t)
}

// sideBySide begins a test that runs beside others. It returns when the test has its turn.
func sideBySide(t *testing.T, l length) {
	t.Helper()
	takeTurn(t, turns, l)
}

// mostlyWaiting is sideBySide for a test that spends most of its time waiting out real timeouts on an idle cluster. Such tests
// have a queue of their own, so that they do not keep a turn from a test that has work to do.
func mostlyWaiting(t *testing.T) {
	t.Helper()
	takeTurn(t, waitingTurns, long)
}

func takeTurn(t *testing.T, q *queue, l length) {
	t.Helper()
	alone(t)
	turn := q.join(l)
	t.Parallel()
	q.admit(0)
	<-turn
	began := time.Now()
	t.Cleanup(func() {
		// The time that go test prints includes the wait for the turn.
		t.Attr(testkit.SecondsAttribute, fmt.Sprintf("%.1f", time.Since(began).Seconds()))
		q.admit(1)
	})
}

const (
	// loadInterval is how long the queue watches the processors before it starts an extra test.
	loadInterval = 2 * time.Second
	// maxExtraLoad is the share of all processors that may be in use when an extra test starts.
	maxExtraLoad = 0.5
)

// The queues of sideBySide and of mostlyWaiting.
var turns, waitingTurns *queue

// openQueues lifts the limit of -parallel. If that flag is given, exactly so many tests run at once.
//
// Otherwise one test runs for each core, and extra ones start while half of the machine is idle, up to two for each core. More
// would starve the clusters, and their timeouts would then decide the results. One test that mostly waits is added for every
// two cores.
func openQueues() error {
	cores := min(runtime.GOMAXPROCS(0), 8)
	turns = &queue{usual: cores, most: min(2*cores, 8)}
	waitingTurns = &queue{usual: max(cores/2, 1)}
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.parallel" {
			turns = &queue{usual: f.Value.(flag.Getter).Get().(int)}
			waitingTurns = turns
		}
	})
	go turns.useIdleTime()
	return flag.Set("test.parallel", strconv.Itoa(1<<20))
}

// queue replaces the limit of go test -parallel, which starts the waiting tests in no fixed order.
type queue struct {
	// usual is how many tests run at once. If most is larger, useIdleTime raises the number up to it.
	usual, most int

	mu      sync.Mutex // guards what follows
	running int
	waiting [long + 1][]chan struct{}
}

// join returns a channel that is closed when the caller has its turn.
func (q *queue) join(l length) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	turn := make(chan struct{})
	q.waiting[l] = append(q.waiting[l], turn)
	return turn
}

// admit takes back the turns of ended tests, and starts tests until the usual number is running.
func (q *queue) admit(ended int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running -= ended
	for q.running < q.usual && q.startLongest() {
	}
}

// useIdleTime runs until the process exits.
func (q *queue) useIdleTime() {
	for {
		before, beforeErr := figures.BusyTime()
		time.Sleep(loadInterval)
		after, afterErr := figures.BusyTime()
		load := (after - before).Seconds() / loadInterval.Seconds() / float64(runtime.NumCPU())
		if beforeErr == nil && afterErr == nil && load < maxExtraLoad {
			q.startExtra()
		}
	}
}

// startExtra does nothing while fewer tests than usual are running, because a test that runs alone may then have the machine.
func (q *queue) startExtra() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running >= q.usual && q.running < q.most {
		q.startLongest()
	}
}

// startLongest reports false if no test is waiting. The caller holds mu.
func (q *queue) startLongest() bool {
	for l := range slices.Backward(q.waiting[:]) {
		if len(q.waiting[l]) > 0 {
			close(q.waiting[l][0])
			q.waiting[l] = q.waiting[l][1:]
			q.running++
			return true
		}
	}
	return false
}
