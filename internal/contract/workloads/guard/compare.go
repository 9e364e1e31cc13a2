package guard

import "math"

// A version fails clearly more often than another if all three limits are met. A trial compares the counts many times, which
// multiplies the chance of a false alarm, so maxChance is far below the wanted rate of 1 in 1,000.
const (
	minFailures = 5
	minGap      = 0.05
	maxChance   = 1e-5
	// suspiciousChance is enough to wait for more evidence.
	suspiciousChance = 0.05
	// maxExactFailures bounds the work of Chance. A period with more failures is scaled down, which only makes the test more careful.
	maxExactFailures = 500
)

// Comparison says how a new version does against an old one.
type Comparison int

// The results of Compare, from best to worst.
const (
	NoWorse Comparison = iota
	// Suspicious means that the new version looks worse, but that chance may explain it.
	Suspicious
	FailsMore
	// ServesNothing means that the new version declines all requests that it does not fail, while the old one serves requests.
	ServesNothing
)

// Compare judges a new version by an old one.
func Compare(newer, older Tally) Comparison { return Periods{{New: newer, Old: older}}.Compare() }

// Period has the requests of both versions during a time in which the new one got a constant share of them.
type Period struct{ New, Old Tally }

// Plus returns the sum.
func (p Period) Plus(other Period) Period {
	return Period{New: p.New.Plus(other.New), Old: p.Old.Plus(other.Old)}
}

// Periods compares the versions only within each period. In the plain sums, an outage that hits both would count against the
// version that happened to have a larger share at that time.
type Periods []Period

// Sum adds up all periods.
func (all Periods) Sum() (sum Period) {
	for _, p := range all {
		sum = sum.Plus(p)
	}
	return sum
}

// Compare judges the new version by the old one.
func (all Periods) Compare() Comparison {
	result := all.CompareFailures()
	sum := all.Sum()
	// Hashed assets cause some 404s in every good release, so declined requests count only if nothing else is served.
	if result == FailsMore || sum.New.Served() > 0 || sum.Old.Served() == 0 {
		return result
	}
	unserved := make(Periods, len(all))
	for i, p := range all {
		unserved[i].New = Tally{Total: p.New.Total, Failed: p.New.Failed + p.New.Declined}
		unserved[i].Old = Tally{Total: p.Old.Total, Failed: p.Old.Failed + p.Old.Declined}
	}
	withDeclined := unserved.CompareFailures()
	if withDeclined == FailsMore && sum.New.Declined > 0 {
		return ServesNothing
	}
	return max(result, withDeclined)
}

// CompareFailures is like Compare, but never holds a declined request against a version.
func (all Periods) CompareFailures() Comparison {
	if !all.HasGap() {
		return NoWorse
	}
	chance := all.Chance()
	switch {
	case chance < maxChance && all.Sum().New.Failed >= minFailures:
		return FailsMore
	case chance < suspiciousChance:
		return Suspicious
	}
	return NoWorse
}

// HasGap reports whether the new version's failure rate is higher by an amount that matters, be it by chance or not. The periods
// have the weights of Mantel and Haenszel.
func (all Periods) HasGap() bool {
	var gap, weights float64
	for _, p := range all {
		weight := float64(p.New.Total) * float64(p.Old.Total) / float64(max(p.New.Total+p.Old.Total, 1))
		gap += weight * (p.New.FailureRate() - p.Old.FailureRate())
		weights += weight
	}
	return weights > 0 && gap/weights >= minGap
}

// Chance returns how likely the new version gets at least as many failures as it did, if those of each period are spread at
// random. For a single period, that is the one-sided form of Fisher's exact test.
func (all Periods) Chance() (chance float64) {
	chances := []float64{1} // for each number of failures
	var observed uint64
	for _, p := range all {
		p = p.scaledDown()
		observed += p.New.Failed
		chances = convolve(chances, p.chances())
	}
	for _, term := range chances[observed:] {
		chance += term
	}
	return chance
}

func (p Period) scaledDown() Period {
	divisor := (p.New.Failed+p.Old.Failed)/maxExactFailures + 1
	p.New = Tally{Total: p.New.Total / divisor, Failed: p.New.Failed / divisor}
	p.Old = Tally{Total: p.Old.Total / divisor, Failed: p.Old.Failed / divisor}
	return p
}

// chances returns the hypergeometric distribution of the failures that fall to the new version.
func (p Period) chances() []float64 {
	failed := p.New.Failed + p.Old.Failed
	ways := logChoose(p.New.Total+p.Old.Total, failed)
	chances := make([]float64, min(p.New.Total, failed)+1)
	for own := failed - min(failed, p.Old.Total); own < uint64(len(chances)); own++ {
		chances[own] = math.Exp(logChoose(p.New.Total, own) + logChoose(p.Old.Total, failed-own) - ways)
	}
	return chances
}

// convolve returns the distribution of the sum of two independent counts.
func convolve(a, b []float64) []float64 {
	sum := make([]float64, len(a)+len(b)-1)
	for i, x := range a {
		for j, y := range b {
			sum[i+j] += x * y
		}
	}
	return sum
}

func logChoose(n, k uint64) float64 { return logFactorial(n) - logFactorial(k) - logFactorial(n-k) }

func logFactorial(n uint64) float64 {
	value, _ := math.Lgamma(float64(n) + 1) // the sign is positive
	return value
}
