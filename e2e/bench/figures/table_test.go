package figures_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
)

func TestTableShowsMedianRangeAndSamples(t *testing.T) {
	table := figures.Table{Columns: []string{"Holt", "peer"}}
	table.AddTimes("time", 0, 1200*time.Millisecond, 900*time.Millisecond, 800*time.Millisecond)
	table.AddTimes("time", 1, 1800*time.Millisecond, 2*time.Second)
	table.Add("rate", 0, figures.Count, 11982)
	table.AddP99("p99", 0, slices.Repeat([]time.Duration{time.Microsecond}, 99))
	table.AddP99("p99", 1, slices.Repeat([]time.Duration{time.Microsecond}, 100))
	table.AddError("watch", errors.New("it was cut"))
	want := [][]string{
		{"median (range)", "Holt", "peer", "ratio", "samples"},
		{"time", "900 ms (800 to 1200)", "1.8 s (1.8 to 2)", "0.50", "2"},
		{"rate", "12000", "", "", "1"},
		{"p99", "too few samples", "1 µs", "", "1"},
		{"watch", "it was cut"},
	}
	if got := table.Text(); !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got\n%q\nwant\n%q", got, want)
	}
}
