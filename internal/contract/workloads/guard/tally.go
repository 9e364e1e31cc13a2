package guard

import "github.com/holt-project/holt/internal/contract/nodes/nodestats"

// Tally counts the requests that say something about one version. A request whose client went away says nothing.
type Tally struct {
	Total  uint64 `json:"total"`
	Failed uint64 `json:"failed,omitempty"`
	// Declined counts the answers that are no failure, but do not show a working program either. See IsDeclined.
	Declined uint64 `json:"declined,omitempty"`
}

// TallyOf returns the tally of an endpoint's or a route's traffic.
func TallyOf(t nodestats.Traffic) Tally {
	total := t.Total - min(t.Total, t.Outcomes[nodestats.Abandoned])
	failed := min(total, t.Failed)
	return Tally{Total: total, Failed: failed, Declined: min(total-failed, t.Outcomes.Sum(IsDeclined))}
}

// IsDeclined reports whether the program has answered with a 404, another 4xx status or a redirect to the same URL. A request for
// a login does not count.
func IsDeclined(outcome nodestats.Outcome) bool {
	switch outcome {
	case nodestats.NotFound, "400", "405", "413", "421", "429", nodestats.OtherRejection, nodestats.RedirectLoop:
		return true
	}
	return false
}

// TallyOfOne returns the tally of a single request.
func TallyOfOne(outcome nodestats.Outcome) Tally {
	t := nodestats.Traffic{Total: 1, Outcomes: nodestats.Outcomes{outcome: 1}}
	if outcome.IsFailure() {
		t.Failed = 1
	}
	return TallyOf(t)
}

// Plus returns the sum.
func (t Tally) Plus(other Tally) Tally {
	return Tally{Total: t.Total + other.Total, Failed: t.Failed + other.Failed, Declined: t.Declined + other.Declined}
}

// Served counts the requests that show a working program. That includes redirects, 401 and 403.
func (t Tally) Served() uint64 { return t.Total - t.Failed - t.Declined }

// FailureRate returns the share of the requests that failed, or 0 if there were none.
func (t Tally) FailureRate() float64 { return float64(t.Failed) / float64(max(t.Total, 1)) }
