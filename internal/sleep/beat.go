package sleep

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// phase shifts the beats of this process, in nanoseconds. It is zero until Stagger is called, so tests in virtual time are repeatable.
var phase atomic.Int64

// Stagger gives the beats of this process a random phase, so that the machines of a cluster do not all work at the same moment.
// Only the first call has an effect.
func Stagger() { phase.CompareAndSwap(0, int64(rand.N(time.Hour))) }

// UntilBeat is like For, but ends at the next beat, which is a multiple of the interval on a clock that the whole process shares.
// Regular checks that wait in this way share one wake-up, which costs an idle machine more than most checks do.
func UntilBeat(ctx context.Context, interval time.Duration) bool {
	return For(ctx, ToBeat(interval))
}

// ToBeat returns how long UntilBeat would wait. It skips a beat that is very near, because a timer may fire just before its beat.
func ToBeat(interval time.Duration) time.Duration {
	now := time.Now()
	return NextBeat(now.Add(interval/10), interval).Sub(now)
}

// NextBeat returns the first beat after t.
func NextBeat(t time.Time, interval time.Duration) time.Time {
	sinceBeat := time.Duration(t.UnixNano()+phase.Load()) % interval
	return t.Add(interval - sinceBeat)
}
