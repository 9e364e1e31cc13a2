package rolloutguard

import (
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

const (
	// minSuccesses is how many of the visitors' requests prove a spec that has failed its requests in an earlier trial.
	minSuccesses = 5
	// lastChance is the chance below which a pod is rejected when no more evidence has come. That is a single comparison, so it
	// can be less strict than those during the trial.
	lastChance = 0.005
	// The new pod should have had a request once the old pods have served fewRequests. It is kept from the visitors, as by cookie
	// affinity, if each old pod has served minRequests.
	fewRequests = 3
)

// doubt keeps a pod from passing, although it has stayed ready for long enough.
type doubt struct {
	// reason has no counts, because it is stored whenever it changes.
	reason string
	// limit is how long the pod is watched before the trial ends with otherwise. If that has no state, the doubt is dropped.
	limit     time.Duration
	otherwise verdict
}

// shortLimit bounds the wait for evidence that is merely missing, and longLimit the wait after something has failed.
func (e *evidence) shortLimit() time.Duration { return 5 * e.window() }
func (e *evidence) longLimit() time.Duration  { return max(10*e.window(), 2*time.Minute) }

// doubts returns all doubts. Those that may reject come first, and those that let the rollout continue as undecided come last.
func (e *evidence) doubts() (all []doubt) {
	if !e.oldAreDown() {
		all = e.failureDoubts()
	}
	all = append(all, e.missingEvidence()...)
	return append(all, e.comparisonDoubts()...)
}

// failsToo reports whether the old pods' failures are more than the background errors of a working site.
func failsToo(old guard.Tally) bool { return old.Failed >= 2 && old.FailureRate() >= 0.25 }

// oldFailVisitors asks Holt's own requests if the old pods have served no visitor.
func (e *evidence) oldFailVisitors() bool {
	old := e.visitors.sum().Old
	return failsToo(old) || old.Served() == 0 && failsToo(e.checks.sum().Old)
}

func (e *evidence) hasInheritedDoubt() bool {
	return e.inheritsDoubt && e.visitors.sum().New.Served() == 0
}

func (e *evidence) lacksProof() bool {
	if e.visitors.sum().New.Served() >= minSuccesses {
		return false
	}
	return e.isMarked(guard.FailedVisitorsAnnotation) || e.isMarked(guard.FailedRequestsAnnotation) && !e.checks.areProof()
}

// failureDoubts are the signs that the new version is worse than old pods that work.
func (e *evidence) failureDoubts() (all []doubt) {
	add := func(reason string, otherwise verdict) { all = append(all, doubt{reason, e.longLimit(), otherwise}) }
	const tooFew = "; too few requests came to show that it works"
	const someFailed = "requests to the new pod have failed, and it takes more of them to judge it"
	counts := e.visitors.counts()
	sum := counts.Sum()
	switch {
	case e.failsMostVisitors() && !e.oldFailVisitors():
		add(someFailed, rejectRequests(e.visitors.describe()+tooFew+e.howToAccept()))
	case e.hasInheritedDoubt() && !e.oldFailVisitors():
		add(someFailed, rejectRequests("requests to the new pod failed before the cluster got a new leader"+tooFew+e.howToAccept()))
	case counts.CompareFailures() == guard.NoWorse:
	case counts.Chance() < lastChance:
		add(someFailed, rejectRequests(e.visitors.describe()+e.howToAccept()))
	default:
		add(someFailed, verdict{})
	}
	for _, p := range e.checks.paths {
		switch {
		case !p.isInDoubt():
		case p.own.FailureRate() >= 0.5 && !failsToo(p.paired.Old):
			add("the new pod has failed "+p.String(), rejectRequests(p.describe()+e.howToAccept()))
		default:
			add("the new pod has failed "+p.String(), verdict{})
		}
	}
	visitorsFindNothing := sum.New.Declined > 0 && sum.Old.Served() > 0
	if e.served() == 0 && (visitorsFindNothing || e.checks.any((*path).isMissing)) {
		add("the new pod has answered with 404 or a similar status, and has served no request yet", rejectRequests(e.describeDeclined()))
	}
	if e.lacksProof() {
		const reason = "the same pod spec failed requests in an earlier trial, and has not served five visitors' requests since"
		add(reason, rejectRequests(reason+": "+e.describe()+e.howToAccept()))
	}
	if e.checks.isUnrouted && sum.New.Served() == 0 {
		const reason = "the sites lead to the old pods, but not to the new one"
		rejection := rejectRequests(reason + "; compare its labels and port names with the Service" + e.howToAccept())
		all = append(all, doubt{reason, e.shortLimit(), rejection})
	}
	return all
}

// missingEvidence is worth a short wait, but says nothing against the new pod.
func (e *evidence) missingEvidence() (all []doubt) {
	add := func(reason string) { all = append(all, doubt{reason: reason, limit: e.shortLimit()}) }
	if e.visitors.rounds < 2 || len(e.visitors.silent) > 0 {
		add("not all nodes have reported their requests")
	}
	if guard.AllowsChecks(e.deployment.Annotations) && e.checks.answered < minRounds && !e.hasEnoughVisitors() {
		all = append(all, e.unansweredChecks())
	}
	if e.visitors.counts().HasGap() {
		add("the new pod has failed more of its requests than the old pods, which may be chance")
	}
	if e.visitors.waiting > 0 && e.visitors.sum().New.Total == 0 && e.visitors.oldHanging == 0 {
		add("the new pod has not answered its first requests yet")
	}
	if e.isRefusingVisitors() {
		add("the new pod does not accept connections yet")
	}
	return all
}

// unansweredChecks gives up early only if no node can send the requests. Otherwise the pod itself is slow to answer them.
func (e *evidence) unansweredChecks() doubt {
	d := doubt{reason: "Holt's own requests have not all been answered", limit: e.longLimit()}
	if e.checks.hasFailed || e.checks.isUnrouted {
		d.limit = e.shortLimit()
	}
	return d
}

// comparisonDoubts cover a new pod that has not shown that it works, while the old pods offer nothing to compare it with.
func (e *evidence) comparisonDoubts() []doubt {
	visitors := e.visitors.sum()
	own := e.checks.sum().New
	failsChecks := own.Failed > 0 && e.served() == 0 || e.checks.isRefused()
	findsNothing := e.served() == 0 && visitors.New.Declined > 0
	isUnproven := e.failsMostVisitors() || failsChecks || findsNothing || e.hasInheritedDoubt() || e.lacksProof() || e.checksLookWrong()
	const noBetter = "the new pod has not shown that it works, but neither have the old pods"
	switch {
	case e.oldAreDown() && isUnproven, e.lacksComparison():
		return []doubt{{noBetter, e.longLimit(), undecided(noBetter + ": " + e.describe())}}
	case e.failsMostVisitors() || e.hasInheritedDoubt():
		return []doubt{{noBetter, e.shortLimit(), undecided(noBetter + ": " + e.describe())}}
	case e.served() == 0 && visitors.Old.Served() >= fewRequests:
		return []doubt{e.withoutVisitors()}
	case failsChecks: // many APIs have no working front page, so waiting would delay each of their releases
		return []doubt{{otherwise: undecided(noBetter + ": " + e.describe())}}
	}
	return nil
}

// withoutVisitors covers a pod that got nothing while the old ones served visitors, and that Holt's own requests cannot vouch for.
// A default guard must not block every release of such a site, while one that the user has asked for keeps the old version.
func (e *evidence) withoutVisitors() doubt {
	const reason = "the visitors have reached only the old pods"
	isKeptAway := e.visitors.sum().Old.Served() >= minRequests*uint64(len(e.oldPods))
	if isKeptAway && !guard.IsAutomatic(e.deployment.Annotations) {
		return doubt{reason, e.longLimit(), verdict{state: guard.Rejected, evidence: reason + ": " + e.describe() + e.howToAccept()}}
	}
	return doubt{reason, e.shortLimit(), undecided(reason + ", so the new pod is untested: " + e.describe())}
}
