package rolloutguard

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

const (
	// minRounds is how many rounds of Holt's own requests a healthy pod gets, calmPause apart. A long trial goes on at idlePause.
	minRounds = 3
	calmPause = time.Second
	idlePause = 10 * time.Second
	// While something looks wrong, up to maxQuickRounds follow each other at quickPause. It takes ten to reject a pod.
	quickPause     = 150 * time.Millisecond
	maxQuickRounds = 40
	// recoveryRounds is how many answers in a row clear a path that has failed.
	recoveryRounds = 10
)

// checks has the results of Holt's own requests. Each round asks the new pod and one old pod for every path that leads to them.
type checks struct {
	paths []*path
	// sent counts all rounds, and quick those that were sent early. answered counts the complete ones in the pod's present life.
	sent, quick, answered int
	lastSent              time.Time
	isRunning             bool
	// These describe the last round. isUnrouted means that paths lead to the old pod, but none to the new one.
	hasFailed, isUnrouted bool
}

// path is one host and path of a site.
type path struct {
	target  nodestats.Target
	service string
	// lastRound is the number of the last round that requested the path.
	lastRound int
	// own has all requests that the new version has answered, and paired has those for which an old pod has answered too.
	own    guard.Tally
	paired guard.Period
	// last is the new pod's latest outcome, and lastFailure its latest failed one.
	last, lastFailure nodestats.Outcome
	// owed is the number of answers in a row that the new pod still has to give, after it failed where the old pods did not.
	owed int
	// These describe the present life of the new pod.
	hasAccepted, isClosed bool

	// lastOld is the old pod's latest outcome. It is Unreachable if there was none.
	lastOld         nodestats.Outcome
	oldHaveAccepted bool
	// isOnlyNew is set if the path did not lead to the old pod of the last round.
	isOnlyNew bool
}

// checkRound is one round of requests.
type checkRound struct {
	nodestats.Check
	life podLife
	// new has the addresses of the new pod.
	new []netip.Addr
}

func (c *checks) restart() {
	c.answered = 0
	c.lastSent = time.Time{}
	for _, p := range c.paths {
		p.hasAccepted = false
		p.isClosed = false
	}
}

// nextCheck returns when the next round is due. It returns false if none is wanted at present.
func (e *evidence) nextCheck() (due time.Time, isWanted bool) {
	c := &e.checks
	if c.isRunning || !e.pod.isReady() || len(e.pod.addresses) == 0 || !guard.AllowsChecks(e.deployment.Annotations) {
		return due, false
	}
	switch {
	case c.hasFailed:
		return c.lastSent.Add(calmPause), true
	case c.isUnrouted || c.isClosed() || c.isRefused():
		return c.lastSent.Add(min(calmPause, quickPause+e.readyFor/10)), true
	case e.checksLookWrong() && c.quick < maxQuickRounds:
		return c.lastSent.Add(quickPause), true
	case e.checksLookWrong() || c.answered < minRounds || e.failsMostVisitors() || e.lacksComparison():
		return c.lastSent.Add(calmPause), true
	}
	return c.lastSent.Add(idlePause), !e.hasEnoughVisitors()
}

func (e *evidence) checksLookWrong() bool {
	return e.checks.any((*path).isInDoubt) || e.served() == 0 && e.checks.any((*path).isMissing)
}

// lacksComparison reports whether the new pod has served nothing, and the old pods have yet to answer the same requests.
func (e *evidence) lacksComparison() bool {
	return e.served() == 0 && e.checks.any(func(p *path) bool {
		oldCannotAnswer := p.isOnlyNew || p.lastOld == nodestats.ConnectionRefused && e.movesPort()
		return !oldCannotAnswer && p.own.Total > 0 && p.paired.Old.Total < minRounds
	})
}

// beginCheck returns the round that is due, if there is one. The caller must pass its results to addChecks.
func (e *evidence) beginCheck() (round checkRound, isDue bool) {
	due, isWanted := e.nextCheck()
	if !isWanted || e.now.Before(due) {
		return round, false
	}
	c := &e.checks
	round = checkRound{life: e.life, new: e.pod.addresses}
	round.Namespace = e.set.Namespace
	round.Pods = e.pod.addresses
	// The old pods take turns, so that a single broken one excuses nothing.
	if old := e.readyOldPods(); len(old) > 0 {
		round.Pods = slices.Concat(round.Pods, old[c.sent%len(old)].addresses)
	}
	if e.checksLookWrong() {
		c.quick++
	}
	c.sent++
	c.lastSent = e.now
	c.isRunning = true
	return round, true
}

func (e *evidence) addChecks(round checkRound, results []nodestats.CheckResult, err error) {
	c := &e.checks
	c.isRunning = false
	if round.life != e.life {
		return
	}
	c.hasFailed = err != nil
	if err != nil {
		return
	}
	var paths []*path
	for _, result := range results {
		if !slices.Contains(round.new, result.Pod) || findPath(paths, result) != nil {
			continue
		}
		p := findPath(c.paths, result)
		if p == nil {
			p = &path{target: result.Target, service: result.Service}
		}
		paths = append(paths, p)
		p.lastRound = c.sent
		at := slices.IndexFunc(results, func(other nodestats.CheckResult) bool {
			return p.matches(other) && other.Pod.IsValid() && !slices.Contains(round.new, other.Pod)
		})
		hasAskedOld := len(round.Pods) > len(round.new)
		p.isOnlyNew = hasAskedOld && at < 0
		old := nodestats.Unreachable
		if at >= 0 {
			old = results[at].Outcome
		}
		if result.Outcome == nodestats.Timeout && e.isNodeSilent {
			result.Outcome = nodestats.Unreachable
		}
		p.add(result.Outcome, old)
	}
	c.isUnrouted = len(paths) == 0 && len(results) > 0
	c.replacePaths(paths)
	if !c.isUnrouted && !c.isClosed() && !c.isRefused() {
		c.answered++
	}
}

// replacePaths takes the paths of a round. One that is left out may still exist, because a node cuts a slow round short, and may
// learn of a ready pod later than the leader does. So it is kept for a while if it is in doubt, or if no path was requested at all.
func (c *checks) replacePaths(requested []*path) {
	if len(requested) == 0 {
		return
	}
	for _, p := range c.paths {
		if p.isInDoubt() && !slices.Contains(requested, p) && c.sent-p.lastRound < recoveryRounds {
			requested = append(requested, p)
		}
	}
	c.paths = requested
}

func findPath(paths []*path, result nodestats.CheckResult) *path {
	for _, p := range paths {
		if p.matches(result) {
			return p
		}
	}
	return nil
}

func (p *path) matches(result nodestats.CheckResult) bool {
	return p.target == result.Target && p.service == result.Service
}

// add counts one round. Refused connections count only for a version that has accepted one on this path, because a program may
// open its ports one after the other.
func (p *path) add(newer, older nodestats.Outcome) {
	connects := func(outcome nodestats.Outcome, hasAccepted bool) bool {
		return outcome != nodestats.Unreachable && (hasAccepted || outcome != nodestats.ConnectionRefused)
	}
	hasOld := connects(older, p.oldHaveAccepted)
	p.oldHaveAccepted = p.oldHaveAccepted || hasOld
	p.lastOld = older
	p.isClosed = !connects(newer, p.hasAccepted)
	if p.isClosed {
		return
	}
	p.hasAccepted = true
	p.last = newer
	p.own = p.own.Plus(guard.TallyOfOne(newer))
	if hasOld {
		p.paired = p.paired.Plus(guard.Period{New: guard.TallyOfOne(newer), Old: guard.TallyOfOne(older)})
	}
	if !newer.IsFailure() {
		p.owed = max(0, p.owed-1)
		return
	}
	p.lastFailure = newer
	if !p.oldIsFailing() {
		p.owed = recoveryRounds
	}
}

func (p *path) oldIsFailing() bool {
	return p.lastOld.IsFailure() && p.lastOld != nodestats.Unreachable
}

func (p *path) isInDoubt() bool { return p.owed > 0 }

// isMissing reports whether the new version declines the request where the old one serves a page.
func (p *path) isMissing() bool {
	return p.own.Declined > 0 && p.own.Served() == 0 && p.paired.Old.Served() > 0
}

func (p *path) String() string { return "GET " + p.target.Host + p.target.Path }

func (p *path) describe() string {
	return fmt.Sprintf("%d of Holt's own %d requests to the new pod failed, against %d of %d to the old pods (%s: %s)",
		p.own.Failed, p.own.Total, p.paired.Old.Failed, p.paired.Old.Total, p, p.lastFailure)
}

func (c *checks) find(matches func(*path) bool) *path {
	if at := slices.IndexFunc(c.paths, matches); at >= 0 {
		return c.paths[at]
	}
	return nil
}

func (c *checks) any(matches func(*path) bool) bool { return c.find(matches) != nil }

func (c *checks) hasAccepted() bool { return c.any(func(p *path) bool { return p.hasAccepted }) }

// isClosed reports whether the new pod accepts no connection for a path for which the old pods do.
func (c *checks) isClosed() bool {
	return c.any(func(p *path) bool { return p.isClosed && p.oldHaveAccepted && p.lastOld != nodestats.ConnectionRefused })
}

// isRefused reports whether the new pod has accepted no connection for any of its paths.
func (c *checks) isRefused() bool {
	return !c.hasAccepted() && c.any(func(p *path) bool { return p.isClosed })
}

func (c *checks) oldFailEverywhere() bool {
	return len(c.paths) > 0 && !c.any(func(p *path) bool { return !p.oldIsFailing() })
}

// sum adds up all paths. That describes the checks, but is no basis for comparing failure rates.
func (c *checks) sum() (sum guard.Period) {
	for _, p := range c.paths {
		sum = sum.Plus(guard.Period{New: p.own, Old: p.paired.Old})
	}
	return sum
}

// sawNoFault reports whether the new pod has served some of the requests, and has failed none of them.
func (c *checks) sawNoFault() bool {
	own := c.sum().New
	return own.Served() > 0 && own.Failed == 0 && !c.isClosed() && !c.isUnrouted
}

// areProof reports whether the new pod serves a path, and fails none.
func (c *checks) areProof() bool {
	isFailing := func(p *path) bool { return p.isInDoubt() || p.last.IsFailure() }
	return c.answered >= minRounds && c.sum().New.Served() > 0 && !c.any(isFailing)
}
