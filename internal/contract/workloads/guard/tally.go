package guard

import (
	"math"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// A version fails clearly more often than another if all three limits are met. A trial compares the counts many times, which
// multiplies the chance of a false alarm, so maxChance is far below the wanted rate of 1 in 1,000.
const (
	minFailures = 5
	minGap      = 0.05
	maxChance   = 1e-5
	// suspiciousChance is enough to wait for more evidence.
	suspiciousChance = 0.05
)

// Tally counts the requests that say something about one version. A request whose client went away says nothing.
type Tally struct {
	Total    uint64 `json:"total"`
	Failed   uint64 `json:"failed,omitempty"`
	NotFound uint64 `json:"notFound,omitempty"`
}

// TallyOf returns the tally of an endpoint's or a route's traffic.
func TallyOf(t nodestats.Traffic) Tally {
	total := t.Total - min(t.Total, t.Outcomes[nodestats.Abandoned])
	failed := min(total, t.Failed)
	return Tally{Total: total, Failed: failed, NotFound: min(total-failed, t.Outcomes[nodestats.NotFound])}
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
	return Tally{Total: t.Total + other.Total, Failed: t.Failed + other.Failed, NotFound: t.NotFound + other.NotFound}
}

// Served counts the requests that show a working program. That includes redirects, 401 and 403.
func (t Tally) Served() uint64 { return t.Total - t.Failed - t.NotFound }

// Comparison says how a new version does against an old one.
type Comparison int

// The results of Compare, from best to worst.
const (
	NoWorse Comparison = iota
	// Suspicious means that the new version looks worse, but that chance may explain it.
	Suspicious
	FailsMore
	// ServesNothing means that the new version answers with 404 wherever it does not fail, while the old one serves requests.
	ServesNothing
)

// Compare judges a new version by an old one.
func Compare(newer, older Tally) Comparison {
	if newer.failsMore(older, maxChance) && newer.Failed >= minFailures {
		return FailsMore
	}
	// Hashed assets cause some 404s in every good release, so those count only if nothing else is served.
	if newer.Served() == 0 && older.Served() > 0 {
		newer.Failed += newer.NotFound
		older.Failed += older.NotFound
	}
	switch {
	case newer.failsMore(older, maxChance) && newer.Failed >= minFailures:
		return ServesNothing
	case newer.failsMore(older, suspiciousChance):
		return Suspicious
	}
	return NoWorse
}

func (t Tally) failureRate() float64 { return float64(t.Failed) / float64(max(t.Total, 1)) }

// failsMore reports whether t has a higher failure rate, which two equal versions would show with less than the given chance.
func (t Tally) failsMore(other Tally, chance float64) bool {
	return t.failureRate() >= other.failureRate()+minGap && fisher(t, other) < chance
}

// fisher is the one-sided form of Fisher's exact test. It returns the chance that a gets at least as many of all the failures as
// it did, if they were spread at random.
func fisher(a, b Tally) float64 {
	failed := a.Failed + b.Failed
	all := logChoose(a.Total+b.Total, failed)
	chance := 0.0
	for own := a.Failed; own <= min(a.Total, failed); own++ {
		term := math.Exp(logChoose(a.Total, own) + logChoose(b.Total, failed-own) - all)
		chance += term
		if term <= chance*1e-9 { // the remaining terms are even smaller
			break
		}
	}
	return chance
}

func logChoose(n, k uint64) float64 { return logFactorial(n) - logFactorial(k) - logFactorial(n-k) }

func logFactorial(n uint64) float64 {
	value, _ := math.Lgamma(float64(n) + 1) // the sign is positive
	return value
}
