package patience

import "time"

const (
	// limit is the largest extra time.
	limit = 8 * time.Second
	// first is the extra time after a false alarm of unknown length in a calm cluster.
	first = time.Second
	// shrinking is the calm time that removes one unit of extra time.
	shrinking = 60
	// margin keeps two machines from handing each other a value that was delayed on its way, which would then never shrink.
	margin = 100 * time.Millisecond
	// sameAlarm is the time within which several signs count as one false alarm.
	sameAlarm = 5 * time.Second
)

// Patience is the extra time. The zero value is calm.
type Patience struct {
	extra        time.Duration // at the time raised
	raised, grew time.Time
}

// Extra returns the time to add to a timeout.
func (p *Patience) Extra(now time.Time) time.Duration {
	return max(p.extra-now.Sub(p.raised)/shrinking, 0)
}

// Stalled records that the holder did not run for a while. The extra time becomes at least twice that long.
// A stall beyond the limit was an outage, and changes nothing.
func (p *Patience) Stalled(now time.Time, length time.Duration) {
	p.grew = now
	if length <= limit {
		p.Adopt(now, 2*length)
	}
}

// Overtaken records that another machine took the address from a live holder. The extra time doubles.
func (p *Patience) Overtaken(now time.Time) {
	if now.Sub(p.grew) >= sameAlarm {
		p.grew = now
		p.Adopt(now, max(2*p.Extra(now), first))
	}
}

// Adopt takes another machine's extra time if it is larger.
func (p *Patience) Adopt(now time.Time, extra time.Duration) {
	if extra > p.Extra(now)+margin {
		p.extra = min(extra, limit)
		p.raised = now
	}
}
