package surge

import (
	"sync"
	"sync/atomic"
	"time"
)

// A surge has factor times as many clients as the last reading, and margin more, because small counts often double by chance.
// It must show in several checks in a row, so that the images of one page do not count as a surge.
const (
	factor        = 2
	margin        = 4
	checks        = 3
	checkInterval = 50 * time.Millisecond
)

// Alarm watches the number of a Service's clients. The zero value is not armed. It is safe for concurrent use.
type Alarm struct {
	// trigger is the limit while the alarm is armed and no check is under way, and otherwise zero.
	trigger atomic.Int64

	mu         sync.Mutex
	open       *atomic.Int64
	ring       func()
	limit      int64
	isChecking bool
}

// Arm makes the alarm call ring once, when open has risen far above its present value. open includes the clients that are waiting
// for the app to start. They count as a rise, because the leader sees them only once they have reached a pod.
func (a *Alarm) Arm(open *atomic.Int64, waiting int64, ring func()) {
	a.mu.Lock()
	a.open = open
	a.ring = ring
	a.limit = factor*max(open.Load()-waiting, 0) + margin
	if !a.isChecking {
		a.trigger.Store(a.limit)
	}
	a.mu.Unlock()
	a.Observe(open.Load())
}

// Observe takes the number of clients after one has been added. Below the limit, it costs one atomic load.
func (a *Alarm) Observe(open int64) {
	if trigger := a.trigger.Load(); trigger != 0 && open >= trigger {
		a.beginChecks()
	}
}

func (a *Alarm) beginChecks() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.trigger.Swap(0) != 0 {
		a.isChecking = true
		time.AfterFunc(checkInterval, func() { a.check(checks) })
	}
}

// check rings if the surge has lasted through the remaining checks, and arms the alarm again if it is over.
func (a *Alarm) check(remaining int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.open.Load() < a.limit:
		a.isChecking = false
		a.trigger.Store(a.limit)
	case remaining > 1:
		time.AfterFunc(checkInterval, func() { a.check(remaining - 1) })
	default:
		a.isChecking = false
		go a.ring() // it may block, and new clients may need the lock
	}
}
