package memory_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/linux/memory"
)

func TestMemoryIsReturnedWhenQuiet(t *testing.T) {
	for name, c := range map[string]struct {
		perSecond, live, held uint64
		want                  bool
		percent               int
	}{
		"quiet, much held":        {100 << 10, 60 << 20, 120 << 20, true, 100},
		"quiet, little held":      {100 << 10, 60 << 20, 70 << 20, false, 100},
		"small, little held":      {0, 4 << 20, 9 << 20, false, 100},
		"starting":                {0, 4 << 20, 9 << 20, true, 100},
		"at work":                 {50 << 20, 60 << 20, 120 << 20, false, 100},
		"a large heap, some work": {10 << 20, 700 << 20, 1400 << 20, true, 57},
		"quiet, a small heap":     {0, 4 << 20, 20 << 20, true, 100},
		"quiet, a quarter held":   {0, 400 << 20, 480 << 20, false, 76},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := memory.Usage{Live: c.live, Held: c.held}
				returned := 0
				percent := 100
				trimmer := memory.Trimmer{
					Starting: name == "starting",
					Read: func() memory.Usage {
						u.Allocated += c.perSecond
						return u
					},
					Return: func() {
						returned++
						u.Held = u.Live + u.Live/3
					}, // gaps between objects remain
					Spare: func(p int) { percent = p },
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				trimmer.Run(ctx)
				if (returned == 1) != c.want || returned > 1 || percent != c.percent {
					t.Errorf("returned %d times, collected at %d %%", returned, percent)
				}
			})
		})
	}
}

func TestHeadroomEndsWithTheLoad(t *testing.T) {
	for lingers, want := range map[bool]time.Duration{false: 11 * time.Second, true: 40 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			u := memory.Usage{Live: 8 << 20, Held: 40 << 20}
			start := time.Now()
			var percents []int
			var returned time.Duration
			trimmer := memory.Trimmer{Headroom: 32 << 20, Lingers: lingers, Spare: func(p int) { percents = append(percents, p) }}
			trimmer.Return = func() {
				u.Held = u.Live
				returned = time.Since(start)
			}
			trimmer.Read = func() memory.Usage {
				if time.Since(start) < 10*time.Second {
					u.Allocated += 50 << 20
				}
				return u
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			trimmer.Run(ctx)
			if !slices.Equal(percents, []int{400, 100}) || returned != want {
				t.Errorf("collected at %v %%, and returned memory after %v, want %v", percents, returned, want)
			}
		})
	}
}

func TestHeadroomGrowsWithTheRate(t *testing.T) {
	for rate, want := range map[uint64]int{16 << 20: 400, 48 << 20: 600, 200 << 20: 800} {
		synctest.Test(t, func(t *testing.T) {
			u := memory.Usage{Live: 8 << 20, Held: 8 << 20}
			var percents []int
			trimmer := memory.Trimmer{Headroom: 32 << 20, MaxHeadroom: 64 << 20, Spare: func(p int) { percents = append(percents, p) }}
			trimmer.Read = func() memory.Usage {
				u.Allocated += rate
				return u
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			trimmer.Run(ctx)
			if !slices.Equal(percents, []int{want}) {
				t.Errorf("at %d MiB/s, the heap may grow by %v percent, want %d", rate>>20, percents, want)
			}
		})
	}
}

// TestOwnHeap reads real figures.
func TestOwnHeap(t *testing.T) {
	trimmer := memory.New()
	trimmer.Return()
	if u := trimmer.Read(); u.Allocated == 0 || u.Live == 0 || u.Held < u.Live/2 {
		t.Errorf("%+v", u)
	}
}

func TestOnlyTheBeginningOfHeavyLoadPostponesACollection(t *testing.T) {
	for burst, want := range map[uint64][]int{2 << 30: {50, 100, 50}, 768 << 20: {50, 75, 50}, 128 << 20: {50}} {
		synctest.Test(t, func(t *testing.T) {
			u := memory.Usage{Allocated: 9 << 30, Live: 1 << 30, Held: 1 << 30}
			begun := time.Now()
			var percents []int
			trimmer := memory.Trimmer{
				Headroom: 64 << 20, Burst: burst,
				Read: func() memory.Usage {
					if time.Since(begun) > 5*time.Second {
						u.Allocated += 100 << 20
					}
					return u
				},
				Spare: func(p int) { percents = append(percents, p) },
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			trimmer.Run(ctx)
			if !slices.Equal(percents, want) {
				t.Errorf("with a burst of %d MiB, the heap may grow by %v percent, want %v", burst>>20, percents, want)
			}
		})
	}
}
