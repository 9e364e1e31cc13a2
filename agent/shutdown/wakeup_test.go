package shutdown

import (
	"log/slog"
	"testing"
	"testing/synctest"
)

// If CallOff and Begin come right after Run has woken up, Run handles the new shutdown and still has a wake-up pending.
func TestALeftoverWakeUpDoesNotRepeatTheShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events := 0
		parts := Parts{Changed: func() {}, Event: func(_, _, _ string) { events++ }}
		m := New(Periods{}, parts, slog.New(slog.DiscardHandler))
		go m.Run(t.Context())
		<-m.Begin()
		m.begun <- struct{}{}
		synctest.Wait()
		if events != 1 {
			t.Errorf("the shutdown was announced %d times, want once", events)
		}
	})
}
