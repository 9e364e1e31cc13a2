package guard

import (
	"math"
	"testing"
)

func TestChanceMatchesTheTeaTasting(t *testing.T) {
	for failed, want := range map[uint64]float64{4: 1.0 / 70, 3: 17.0 / 70, 0: 1} {
		cups := Period{New: Tally{Total: 4, Failed: failed}, Old: Tally{Total: 4, Failed: 4 - failed}}
		if got := (Periods{cups}).Chance(); math.Abs(got-want) > 1e-9 {
			t.Errorf("%d of 4: got %g, want %g", failed, got, want)
		}
	}
}

func TestCompare(t *testing.T) {
	fourOfFour := Period{Tally{4, 4, 0}, Tally{12, 0, 0}}
	for name, c := range map[string]struct {
		periods Periods
		want    Comparison
	}{
		"nothing":                  {nil, NoWorse},
		"few failures":             {Periods{fourOfFour}, Suspicious},
		"periods add up":           {Periods{fourOfFour, fourOfFour}, FailsMore},
		"an outage at a new share": {Periods{{Tally{250, 0, 0}, Tally{750, 0, 0}}, {Tally{500, 500, 0}, Tally{500, 500, 0}}}, NoWorse},
		"large counts":             {Periods{{Tally{1e8, 4e7, 0}, Tally{3e8, 3e7, 0}}}, FailsMore},
		"a small gap":              {Periods{{Tally{1e6, 4e4, 0}, Tally{1e6, 0, 0}}}, NoWorse},
		"only 404":                 {Periods{{Tally{10, 0, 10}, Tally{30, 0, 0}}}, ServesNothing},
		"mostly 404":               {Periods{{Tally{100, 0, 99}, Tally{300, 0, 0}}}, NoWorse},
	} {
		if got := c.periods.Compare(); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
