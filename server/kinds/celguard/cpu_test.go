package celguard_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holt-project/holt/server/kinds/celguard"
)

func TestOnlyProcessorTimeCounts(t *testing.T) {
	const limit = 100 * time.Millisecond
	tooSlow := errors.New("too slow")
	ctx, end := celguard.WithCPULimit(t.Context(), limit, tooSlow)
	defer end()
	select {
	case <-ctx.Done():
		t.Error("waiting used the time up")
	case <-time.After(2 * limit):
	}
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < time.Minute; {
	}
	if err := context.Cause(ctx); !errors.Is(err, tooSlow) {
		t.Errorf("after computing: %v", err)
	}
}
