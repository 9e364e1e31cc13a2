package sleep_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

func TestSleepersThatBeginApartEndTogether(t *testing.T) {
	for name, c := range map[string]struct{ begin, interval, end time.Duration }{
		"on a beat":          {0, time.Second, time.Second},
		"between beats":      {700 * time.Millisecond, time.Second, time.Second},
		"a shorter interval": {700 * time.Millisecond, 500 * time.Millisecond, time.Second},
		"just before a beat": {999 * time.Millisecond, time.Second, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			midnight := time.Now()
			time.Sleep(c.begin)
			if !sleep.UntilBeat(t.Context(), c.interval) || time.Since(midnight) != c.end {
				t.Errorf("%s: ended at %v, want %v", name, time.Since(midnight), c.end)
			}
		})
	}
}
