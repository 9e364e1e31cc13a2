package crilog

import (
	"sync"
	"time"
)

const (
	// Rate is how many bytes a second the logs of one Pace may grow by. It keeps copying to a small part of a core.
	Rate = 16 << 20
	// burst is how far writers may run ahead of Rate.
	burst = time.Second
	// leastWrite is how many bytes a short write counts as, for its system calls.
	leastWrite = 1 << 10
	// leastPause keeps wake-ups rare, and lets input gather for larger writes.
	leastPause = 10 * time.Millisecond
)

// Pace holds any number of logs to Rate together. No text is lost: the pipes fill, and the containers wait. The zero value
// is ready for use.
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
	p.due = p.due.Add(time.Duration(max(bytes, leastWrite)) * time.Second / Rate)
	ahead := p.due.Sub(now) - burst
	p.mu.Unlock()
	if ahead > 0 {
		time.Sleep(max(ahead, leastPause))
	}
}

// SetPace makes Copy keep to a pace from now on. Nil, the default, is full speed.
func (l *Log) SetPace(p *Pace) { l.pace.Store(p) }
