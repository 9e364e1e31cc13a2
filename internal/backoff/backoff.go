package backoff

import (
	"math"
	"math/rand/v2"
	"time"
)

// Policy describes a sequence of delays that starts at First and doubles until it reaches Max.
type Policy struct {
	First time.Duration
	// Max is the longest delay. Zero means no limit, which suits callers that give up after a few attempts.
	Max time.Duration
}

// Next returns the delay that follows previous. If previous is zero, it returns First.
func (p Policy) Next(previous time.Duration) time.Duration {
	if previous <= 0 {
		return p.First
	}
	if previous > p.limit()/2 {
		return p.limit()
	}
	return 2 * previous
}

// After returns the delay after the given number of consecutive failures: zero after no failure, First after one, and
// so on. The number may be arbitrarily large.
func (p Policy) After(failures int) time.Duration {
	var delay time.Duration
	for range failures {
		next := p.Next(delay)
		if next == delay {
			break // the limit is reached
		}
		delay = next
	}
	return delay
}

func (p Policy) limit() time.Duration {
	if p.Max <= 0 {
		return math.MaxInt64
	}
	return p.Max
}

// Jitter returns a random duration between half and one and a half times delay, so that clients that failed together
// do not all retry at the same moment.
func Jitter(delay time.Duration) time.Duration {
	if delay <= 0 {
		return 0
	}
	return delay/2 + rand.N(delay)
}
