package grace

import "time"

const (
	// maxExtra is the largest extra time.
	maxExtra = 8 * time.Second
	// initialExtra is the extra time after a false alarm of unknown length in a calm cluster.
	initialExtra = time.Second
	// decayRatio is how many seconds without an alarm it takes to remove one second of extra time.
	decayRatio = 60
	// margin keeps two machines from handing each other a value that was delayed on its way, which would then never shrink.
	margin = 100 * time.Millisecond
	// alarmWindow is the time within which several signs count as one false alarm.
	alarmWindow = 5 * time.Second
)

// Period is the extra time. The zero value is calm.
type Period struct {
	extra        time.Duration // its value at the time when it was raised
	raised, grew time.Time
}

// Extra returns the time to add to a timeout.
func (p *Period) Extra(now time.Time) time.Duration {
	return max(p.extra-now.Sub(p.raised)/decayRatio, 0)
}

// Stalled records that the holder did not run for a while. The extra time becomes at least twice that long.
// A stall longer than maxExtra was an outage, and changes nothing.
func (p *Period) Stalled(now time.Time, length time.Duration) {
	p.grew = now
	if length <= maxExtra {
		p.Adopt(now, 2*length)
	}
}

// Overtaken records that another machine took the address from a live holder. The extra time doubles.
func (p *Period) Overtaken(now time.Time) {
	if now.Sub(p.grew) >= alarmWindow {
		p.grew = now
		p.Adopt(now, max(2*p.Extra(now), initialExtra))
	}
}

// Adopt takes another machine's extra time if it is larger.
func (p *Period) Adopt(now time.Time, extra time.Duration) {
	if extra > p.Extra(now)+margin {
		p.extra = min(extra, maxExtra)
		p.raised = now
	}
}
