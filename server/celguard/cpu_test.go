package celguard_test

import (
	"context"
	"testing"
	"time"

	"github.com/holt-project/holt/server/celguard"
)

func TestOnlyProcessorTimeCounts(t *testing.T) {
	const limit = 100 * time.Millisecond
	if !celguard.LimitCPU(limit, func(context.Context) { <-time.After(2 * limit) }) {
		t.Error("waiting used the time up")
	}
	spin := func(ctx context.Context) {
		for began := time.Now(); ctx.Err() == nil && time.Since(began) < time.Minute; {
		}
	}
	if celguard.LimitCPU(limit, spin) {
		t.Error("computing was not stopped")
	}
}
