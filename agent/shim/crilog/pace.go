package crilog

import (
	"sync"
	"time"
)

const (
	// Rate is the combined limit, in bytes per second, for the logs that share a Pace. It keeps copying to a fraction of a
	// core.
	Rate = 16 << 20
	// burst is how far writers may run ahead of Rate.
	burst = time.Second
	// minWriteCost is the minimum number of bytes that a write counts as, to account for its system calls.
	minWriteCost = 1 << 10
	// minSleep keeps wake-ups rare, and lets input gather for larger writes.
	minSleep = 10 * time.Millisecond
)

// Pace limits any number of logs to a combined Rate. No output is lost, because the pipes fill up and the containers block.
// The zero value is ready to use.
type Pace struct {
	mu  sync.Mutex
	due time.Time // when the bytes so far would be written at Rate; guarded by mu
}

// wait counts a write, and sleeps if the writers are ahead. A nil Pace never sleeps.
func (p *Pace) wait(bytes int) {
	if p == nil {
		return
	}
	p.mu.Lock()
	now := time.Now()
	if p.due.Before(now) {
		p.due = now
	}
	p.due = p.due.Add(time.Duration(max(bytes, minWriteCost)) * time.Second / Rate)
	ahead := p.due.Sub(now) - burst
	p.mu.Unlock()
	if ahead > 0 {
		time.Sleep(max(ahead, minSleep))
	}
}

// SetPace sets the rate limiter for Copy. The default is nil, which means no limit.
func (l *Log) SetPace(p *Pace) { l.pace.Store(p) }
