package changes

import "time"

// The recorder spends at most budgetTotal of CPU in each budgetWindow. The costs are estimates from BenchmarkRecorder, because
// measured times would make a starved machine skip changes.
const (
	budgetWindow    = 10 * time.Second
	budgetTotal     = 300 * time.Millisecond
	recordCost      = 30 * time.Microsecond
	diffCost        = 60 * time.Microsecond
	diffCostPerByte = 45 * time.Nanosecond
)

// budget shares the recorder's CPU between streams. A stream gets half of what the other streams leave.
type budget struct {
	ends  time.Time
	left  time.Duration
	spent map[stream]time.Duration
}

func (b *budget) renew(now time.Time) {
	if now.After(b.ends) {
		*b = budget{now.Add(budgetWindow), budgetTotal + min(b.left, 0), map[stream]time.Duration{}}
	}
}

// take reports whether the stream may spend the cost. The last cost may overdraw the budget, so that even a large object
// gets its diff.
func (b *budget) take(s stream, cost time.Duration) bool {
	if b.spent[s] >= b.left {
		return false
	}
	b.spent[s] += cost
	b.left -= cost
	return true
}
