package e2e

import (
	"flag"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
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
	alone(t)
	turn := turns.join(l)
	t.Parallel()
	turns.admit(0)
	<-turn
	began := time.Now()
	t.Cleanup(func() {
		t.Logf("ran for %s", time.Since(began).Round(time.Second)) // the time that go test prints includes the wait
		turns.admit(1)
	})
}

var turns queue

// queue replaces the limit of go test -parallel, which starts the waiting tests in no fixed order.
type queue struct {
	mu      sync.Mutex // guards what follows
	free    int
	waiting [long + 1][]chan struct{}
}

// open takes the number of turns from -parallel, and lifts that flag's own limit. Tests mostly wait, so the default is two
// for each core, up to 8.
func (q *queue) open() error {
	q.free = min(2*runtime.GOMAXPROCS(0), 8)
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.parallel" {
			q.free = f.Value.(flag.Getter).Get().(int)
		}
	})
	return flag.Set("test.parallel", strconv.Itoa(1<<20))
}

// join returns a channel that is closed when the caller has its turn.
func (q *queue) join(l length) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	turn := make(chan struct{})
	q.waiting[l] = append(q.waiting[l], turn)
	return turn
}

// admit takes back the turns of ended tests, and gives all free turns to the longest tests.
func (q *queue) admit(ended int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.free += ended
	for l := range slices.Backward(q.waiting[:]) {
		for ; q.free > 0 && len(q.waiting[l]) > 0; q.free-- {
			close(q.waiting[l][0])
			q.waiting[l] = q.waiting[l][1:]
		}
	}
}
