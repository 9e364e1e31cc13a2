package sleep

import (
	"context"
	"time"
)

// For waits for d. It returns false as soon as ctx has ended.
func For(ctx context.Context, d time.Duration) bool { return OrWake(ctx, d, nil) }

// OrWake is like For, but also returns when it receives from wake. A nil channel never wakes it.
func OrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
