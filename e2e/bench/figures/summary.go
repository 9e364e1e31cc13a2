package figures

import (
	"slices"
	"strconv"
	"time"
)

// Summary says how a row sums up its samples if a median would hide the one that matters.
type Summary string

// The summaries of rows.
const (
	Total Summary = "total"
	Worst Summary = "worst"
)

// AddToTotal adds a count to a row that shows the sum of its samples.
func (t *Table) AddToTotal(row string, column, count int) {
	t.Add(row, column, Count, float64(count))
	t.row(row, Count).Summary = Total
}

// AddToWorst adds a time to a row that shows its largest sample. The measurement gives up at limit, so a time that reaches it
// is shown as "over" the limit.
func (t *Table) AddToWorst(row string, column int, took, limit time.Duration) {
	t.AddTimes(row, column, min(took, limit))
	r := t.row(row, Seconds)
	r.Summary = Worst
	r.Limit = limit.Seconds()
}

// text renders one of the row's cells.
func (r *Row) text(c Cell) string {
	if r.Summary == "" || len(c.Samples) == 0 {
		return c.text(r.Unit)
	}
	if r.Summary == Total {
		sum := 0
		for _, sample := range c.Samples {
			sum += int(sample)
		}
		return strconv.Itoa(sum) + " in total"
	}
	worst := slices.Max(c.Samples)
	if worst >= r.Limit {
		return "over " + r.Unit.format(r.Limit)
	}
	return "at most " + r.Unit.format(worst)
}
