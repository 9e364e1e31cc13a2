package agent

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopOrder(t *testing.T) {
	for _, test := range []struct {
		name string
		// stopAt is when the stop is requested, and failAt when a vital task fails. The agent has started after a minute.
		stopAt, failAt time.Duration
		want           []string
		err            string
	}{
		{"a stop", 2 * time.Minute, time.Hour, []string{"prepared", "task ended", "proxy closed", "network closed"}, ""},
		{"a stop during the start", time.Second, time.Hour, []string{"task ended", "proxy closed", "network closed"}, ""},
		{"a failure", time.Hour, 2 * time.Minute, []string{"task ended", "proxy closed", "network closed"}, "pods: broken"},
	} {
		synctest.Test(t, func(t *testing.T) {
			events := make(chan string, 8)
			parent, cancel := context.WithTimeout(t.Context(), test.stopAt)
			defer cancel()
			all := newTasks(parent)
			all.afterStop(func() { events <- "network closed" })
			all.afterStop(func() { events <- "proxy closed" })
			all.start(func(ctx context.Context) {
				<-ctx.Done()
				time.Sleep(time.Second)
				events <- "task ended"
			})
			all.startVital("pods", func(ctx context.Context) error {
				select {
				case <-time.After(test.failAt):
				case <-ctx.Done(): // an error after the cancellation is no failure
				}
				return errors.New("broken")
			})
			time.Sleep(time.Minute)
			all.beforeStop(func(context.Context) {
				time.Sleep(10 * time.Second)
				events <- "prepared"
			})
			var failure string
			if err := all.wait(); err != nil {
				failure = err.Error()
			}
			all.close()
			close(events)
			var got []string
			for e := range events {
				got = append(got, e)
			}
			if !slices.Equal(got, test.want) || failure != test.err {
				t.Errorf("%s: got %q and the error %q, want %q and %q", test.name, got, failure, test.want, test.err)
			}
		})
	}
}

func TestOnChangeUpdatesAtOnceAndJoinsTheRestOfABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := newSignal()
		begun := time.Now()
		updates := make(chan time.Duration, 10)
		go onChange(t.Context(), changes, 0, func() { updates <- time.Since(begun) })
		for range 4 {
			changes.raise()
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		first := <-updates
		second := <-updates
		if first != 0 || second != debounceDelay || len(updates) > 0 {
			t.Errorf("updates after %s and %s, and %d more", first, second, len(updates))
		}
	})
}
