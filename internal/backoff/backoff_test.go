package backoff_test

import (
	"math"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/backoff"
)

func TestDelaysDoubleUpToMax(t *testing.T) {
	for name, c := range map[string]struct {
		policy backoff.Policy
		want   []time.Duration
	}{
		"Max lies between two steps": {backoff.Policy{First: 10, Max: 250}, []time.Duration{10, 20, 40, 80, 160, 250, 250}},
		"Max is a step":              {backoff.Policy{First: 1, Max: 4}, []time.Duration{1, 2, 4, 4}},
		"Max is odd":                 {backoff.Policy{First: 1, Max: 5}, []time.Duration{1, 2, 4, 5, 5}},
		"Max equals First":           {backoff.Policy{First: 7, Max: 7}, []time.Duration{7, 7, 7}},
		"no Max":                     {backoff.Policy{First: 100}, []time.Duration{100, 200, 400, 800}},
		"the zero value":             {backoff.Policy{}, []time.Duration{0, 0}},
	} {
		var delay time.Duration
		for i, want := range c.want {
			delay = c.policy.Next(delay)
			if delay != want {
				t.Errorf("%s: call %d of Next returns %d, want %d", name, i+1, delay, want)
			}
			if got := c.policy.After(i + 1); got != want {
				t.Errorf("%s: After(%d) = %d, want %d", name, i+1, got, want)
			}
		}
	}
}

func TestExtremeArguments(t *testing.T) {
	limited := backoff.Policy{First: time.Second, Max: time.Minute}
	unlimited := backoff.Policy{First: time.Second}
	for name, c := range map[string]struct{ got, want time.Duration }{
		"no failure":                  {limited.After(0), 0},
		"a negative count":            {limited.After(-1), 0},
		"the largest count":           {limited.After(math.MaxInt), time.Minute},
		"the largest count, no Max":   {unlimited.After(math.MaxInt), math.MaxInt64},
		"a previous delay above Max":  {limited.Next(time.Hour), time.Minute},
		"a delay that would overflow": {limited.Next(math.MaxInt64), time.Minute},
		"jitter without a delay":      {backoff.Jitter(0), 0},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %v, want %v", name, c.got, c.want)
		}
	}
}

func TestJitterCoversHalfToOneAndAHalfTimesTheDelay(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		seen[backoff.Jitter(4)] = true
	}
	if len(seen) != 4 || !seen[2] || !seen[3] || !seen[4] || !seen[5] {
		t.Errorf("Jitter(4) returned %v, want 2, 3, 4 and 5", seen)
	}
}
