package figures

import (
	"testing"
	"time"
)

func TestTotalsAndWorstTimesShowASingleBadSample(t *testing.T) {
	const limit = 35 * time.Second
	table := &Table{Columns: []string{"Holt"}}
	for _, sample := range []int{0, 1, 1234} {
		table.AddToTotal("failed", 0, sample)
		table.AddToWorst("wait", 0, time.Duration(sample)*time.Millisecond, limit)
		table.AddToWorst("hang", 0, time.Duration(sample)*time.Second, limit)
	}
	lines := table.Text()[1:]
	for i, want := range []string{"1235 in total", "at most 1.23 s", "over 35 s"} {
		if got := lines[i][1]; got != want {
			t.Errorf("the row %q shows %q, want %q", lines[i][0], got, want)
		}
	}
	if faults := table.faults(); len(faults) > 0 {
		t.Errorf("the rules for medians were applied: %q", faults)
	}
}
