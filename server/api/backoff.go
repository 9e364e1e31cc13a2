package api

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// backoff spaces attempts, from 10 ms doubling up to 250 ms, with jitter: short enough that a write is through soon
// after an election, and long enough to leave the election alone.
type backoff struct{ next time.Duration }

const (
	backoffFirst = 10 * time.Millisecond
	backoffLast  = 250 * time.Millisecond
)

func newBackoff() *backoff { return &backoff{next: backoffFirst} }

// wait pauses, and reports false if ctx has ended.
func (b *backoff) wait(ctx context.Context) bool {
	pause := b.next/2 + rand.N(b.next)
	b.next = min(2*b.next, backoffLast)
	return sleep.For(ctx, pause)
}
