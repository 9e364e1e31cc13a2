package rolloutguard

import (
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/server/collector"
)

// evidence is all that one leader has seen of a trial. observe must be called before any other method.
type evidence struct {
	trial
	now  time.Time
	life podLife

	// readyFor is the time for which the new pod has been ready since it last started. watchedFor is the time for which any pod of
	// the trial has been ready and was not known to refuse connections.
	readyFor, watchedFor time.Duration
	// These say how long the new pod has been unready, has accepted no connection, and has had no room, without a break.
	unreadyFor, closedFor, noRoomFor time.Duration

	crashes  crashes
	visitors visitors
	checks   checks
	// inheritsDoubt is set if an earlier leader saw visitors' requests fail.
	inheritsDoubt bool
	// isNodeSilent is set if the new pod's node may be lost, in which case unanswered requests say nothing about the release.
	isNodeSilent bool
}

// podLife changes when the pod is replaced or restarts.
type podLife struct {
	name     string
	restarts int32
}

func lifeOf(pod member) (life podLife) {
	if pod.Pod == nil {
		return life
	}
	life.name = pod.Name
	for _, s := range pod.Status.ContainerStatuses {
		life.restarts += s.RestartCount
	}
	return life
}

// observe advances the clocks, and takes note of the present state of the pods.
func (e *evidence) observe(t trial, now time.Time) {
	if e.now.IsZero() {
		e.inheritsDoubt = t.isMarked(guard.DoubtAnnotation)
	} else if !e.isSuspended() {
		e.advance(now.Sub(e.now))
	}
	e.trial = t
	e.now = now
	life := lifeOf(t.pod)
	if life != e.life {
		e.life = life
		e.readyFor = 0
		e.visitors.restart()
		e.checks.restart()
	}
	if t.pod.Pod != nil {
		e.crashes.observe(t.pod.Pod)
	}
	e.visitors.observe(t)
}

// advance accounts for the time since the last observation, whose state has held until now.
func (e *evidence) advance(elapsed time.Duration) {
	streak := func(sofar time.Duration, continues bool) time.Duration {
		if !continues {
			return 0
		}
		return sofar + elapsed
	}
	isReady := e.pod.isReady()
	isClosed := e.isClosed()
	e.unreadyFor = streak(e.unreadyFor, !isReady)
	e.closedFor = streak(e.closedFor, isClosed)
	e.noRoomFor = streak(e.noRoomFor, e.noRoom != "")
	if isReady {
		e.readyFor += elapsed
	}
	if isReady && !isClosed {
		e.watchedFor += elapsed
	}
}

func (e *evidence) addTraffic(round collector.TrafficRound) {
	e.visitors.silent = round.Silent
	// The last requests to a lost node end in the round in which its pod is given up.
	wasNodeSilent := e.isNodeSilent
	e.isNodeSilent = e.pod.Pod != nil && slices.Contains(round.Silent, e.pod.Spec.NodeName)
	e.visitors.add(round, situation{
		isNodeSilent:    wasNodeSilent || e.isNodeSilent,
		newIsClosed:     e.checks.isRefused(),
		newIsStarting:   e.readyFor < startTime,
		oldAreFailing:   e.checks.oldFailEverywhere(),
		assumesRefusals: guard.IsAutomatic(e.deployment.Annotations),
	})
	// The next round begins after the checks that have ended by now, so its refused connections are not from the pod's start.
	if len(round.Silent) == 0 && !e.checks.isClosed() {
		e.visitors.countsRefusals = e.visitors.hasAccepted || e.checks.hasAccepted()
	}
}

// failsMostVisitors reports whether the new version has failed at least as many of their requests as it has answered. Once it has
// shown that it can work, a declined request is an answer, and the outages that hit both versions are left out.
func (e *evidence) failsMostVisitors() bool {
	sum := e.visitors.sum().New
	if sum.Served() > 0 || e.checks.areProof() {
		return sum.Failed-e.visitors.failedInOutages() >= max(1, sum.Total-sum.Failed)
	}
	return sum.Failed > 0
}

// isClosed reports whether the new pod does not accept connections where the old pods do.
func (e *evidence) isClosed() bool {
	return e.checks.isClosed() || e.isRefusingVisitors() && e.visitors.oldHaveAccepted
}

func (e *evidence) isRefusingVisitors() bool {
	return e.visitors.wasRefused && !e.visitors.hasAccepted && !e.checks.hasAccepted()
}

// wasOnlyRefusedAtStart reports whether nothing speaks against the new pod but visitors who came before it could listen.
func (e *evidence) wasOnlyRefusedAtStart() bool {
	hasFailed := e.failsMostVisitors() || e.hasInheritedDoubt() || e.lacksProof()
	return !hasFailed && !e.checks.isClosed() && !e.visitors.wasRefusedLate
}

// served counts the requests that the new version has served.
func (e *evidence) served() uint64 {
	return e.visitors.sum().New.Served() + e.checks.sum().New.Served()
}

// oldAreDown reports whether no old pod is ready, or none has accepted a connection, as when a release moves its port.
func (e *evidence) oldAreDown() bool {
	haveRefused := e.visitors.oldHaveRefused || e.checks.any(func(p *path) bool { return p.lastOld == nodestats.ConnectionRefused })
	haveAccepted := e.visitors.oldHaveAccepted || e.checks.any(func(p *path) bool { return p.oldHaveAccepted })
	return haveRefused && !haveAccepted || !slices.ContainsFunc(e.oldPods, member.isReady)
}
