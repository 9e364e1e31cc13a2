package pods

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newTurns()
		var ends []func()
		for range cap(all) {
			ends = append(ends, all.take(t.Context()))
		}
		begun := time.Now()
		all.take(t.Context()) // when those that hang have lost theirs
		if waited := time.Since(begun); waited != maxTurn {
			t.Errorf("waited %s for pods that hang, want %s", waited, maxTurn)
		}
		for _, end := range ends {
			end() // late, so that it must not free what another has taken
		}
		if len(all) != 1 {
			t.Errorf("%d have a turn, want 1", len(all))
		}
		ctx, cancel := context.WithCancel(t.Context())
		for range cap(all) - 1 {
			defer all.take(ctx)()
		}
		cancel()
		all.take(ctx)() // does not wait
		if len(all) != cap(all) {
			t.Errorf("%d have a turn, want %d", len(all), cap(all))
		}
	})
}
