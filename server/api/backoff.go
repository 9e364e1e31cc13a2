package api

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// backoff spaces attempts, from 10 ms doubling up to 250 ms, with jitter: short enough that a write is through soon
// after an election, and long enough to leave the election alone.
type backoff struct {
	next time.Duration
	in   time.Duration // all attempts begin in this time after the first has failed
	end  time.Time     // zero until then
}

const (
	backoffFirst = 10 * time.Millisecond
	backoffLast  = 250 * time.Millisecond
)

func newBackoff(in time.Duration) *backoff { return &backoff{next: backoffFirst, in: in} }

// wait pauses, and reports false if it is time to give up, or ctx ended.
func (b *backoff) wait(ctx context.Context) bool {
	if b.end.IsZero() {
		b.end = time.Now().Add(b.in)
	}
	if time.Now().After(b.end) {
		return false
	}
	pause := b.next/2 + rand.N(b.next)
	b.next = min(2*b.next, backoffLast)
	return sleep.For(ctx, pause)
}
