package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

func TestTheFirstEventEndsTheSleep(t *testing.T) {
	for name, c := range map[string]struct {
		sleep, cancel, wake, took time.Duration
		alive                     bool
	}{
		"the time passes":          {sleep: 1, cancel: 2, wake: 3, took: 1, alive: true},
		"the channel wakes it":     {sleep: 3, cancel: 2, wake: 1, took: 1, alive: true},
		"the context ends":         {sleep: 2, cancel: 1, wake: 3, took: 1},
		"the context ended before": {sleep: 0, cancel: 0, wake: 1, took: 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.cancel)
			defer cancel()
			wake := make(chan struct{})
			began := time.Now()
			defer time.AfterFunc(c.wake, func() { close(wake) }).Stop()
			if alive := sleep.OrWake(ctx, c.sleep, wake); alive != c.alive || time.Since(began) != c.took {
				t.Errorf("%s: %t after %v", name, alive, time.Since(began))
			}
		})
	}
}
