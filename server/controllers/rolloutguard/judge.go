package rolloutguard

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

const (
	// minTime is how long every new pod must stay ready, which catches an early crash. minTimeAfterCrash applies after one.
	minTime           = 3 * time.Second
	minTimeAfterCrash = 20 * time.Second
	// startTime is how long a healthy pod without a readiness probe commonly refuses connections.
	startTime = 10 * time.Second
	// roomTime is how long a default trial waits for room. While pods are stopping, it waits up to roomTimeWhileStopping.
	roomTime              = 2 * time.Second
	roomTimeWhileStopping = 35 * time.Second
	// minRequests is how many of the visitors' requests the new pod must serve to make Holt's own needless.
	minRequests = 20
	// maxDeclined is how many 404s in a row rule out that visitors are only asking for the old version's hashed assets.
	maxDeclined = 200
)

// verdict ends a trial, unless its state is empty. In that case, the evidence may say what the trial is waiting for.
type verdict struct {
	state    guard.State
	evidence string
	// fault is the annotation that records why the version was rejected.
	fault string
	// isInDoubt is set while the trial waits because visitors' requests have failed.
	isInDoubt bool
}

func rejectPod(evidence string) verdict {
	return verdict{state: guard.Rejected, evidence: evidence, fault: guard.FailedPodAnnotation}
}

func rejectRequests(evidence string) verdict {
	return verdict{state: guard.Rejected, evidence: evidence, fault: guard.FailedRequestsAnnotation}
}

func undecided(evidence string) verdict { return verdict{state: guard.Undecided, evidence: evidence} }

// judge returns the verdict for what has been seen so far.
func (e *evidence) judge() verdict {
	v := e.decide()
	if v.fault == guard.FailedRequestsAnnotation && e.checks.sawNoFault() {
		v.fault = guard.FailedVisitorsAnnotation
	}
	v.isInDoubt = v.state == "" && (e.failsMostVisitors() || e.hasInheritedDoubt())
	return v
}

func (e *evidence) decide() verdict {
	if e.isSuspended() {
		return verdict{}
	}
	if e.crashes.fatal != "" {
		return rejectPod(e.crashes.fatal)
	}
	if len(composepod.FinishedReplicas(e.set)) > 0 {
		return verdict{state: guard.Passed, evidence: "the new pod has finished with the exit code 0"}
	}
	if failure := e.clearFailure(); failure != "" {
		return rejectRequests(failure)
	}
	switch {
	case !e.pod.isReady():
		return e.judgeUnready()
	case e.closedFor >= e.longLimit() && e.wasOnlyRefusedAtStart() && guard.IsAutomatic(e.deployment.Annotations):
		return undecided("the new pod refused a connection while it was starting, and has had no visitor since: " + e.describe())
	case e.isClosed() && e.isPastDeadline(e.closedFor):
		return rejectRequests(fmt.Sprintf("the new pod accepted no connection for %s, although the old pods do; "+
			"make sure that it listens on the Service's target port, and not only on localhost", duration.HumanDuration(e.closedFor)))
	case e.isClosed():
		return verdict{evidence: "the new pod does not accept connections yet"}
	case e.readyFor < e.requiredTime():
		return verdict{}
	}
	for _, d := range e.doubts() {
		if e.watchedFor < d.limit {
			return verdict{evidence: d.reason}
		}
		if d.otherwise.state != "" {
			return d.otherwise
		}
	}
	return verdict{state: guard.Passed, evidence: e.describe()}
}

// window is the least time that the trial of a healthy pod takes.
func (e *evidence) window() time.Duration {
	window, _ := guard.Window(e.deployment.Annotations)
	return max(window, minTime)
}

// requiredTime is how long the new pod must stay ready.
func (e *evidence) requiredTime() time.Duration {
	if e.crashes.hasAny() || e.isMarked(guard.FailedPodAnnotation) {
		return max(e.window(), minTimeAfterCrash, 2*e.crashes.longestRun)
	}
	return e.window()
}

func (e *evidence) hasEnoughVisitors() bool { return e.visitors.sum().New.Served() >= minRequests }

// clearFailure describes the requests that reject the new pod at once, if there are any.
func (e *evidence) clearFailure() string {
	if e.visitors.counts().CompareFailures() == guard.FailsMore {
		return e.visitors.describe() + e.warmUpHint()
	}
	failsMore := func(p *path) bool { return guard.Compare(p.paired.New, p.paired.Old) == guard.FailsMore }
	if p := e.checks.find(failsMore); p != nil {
		if p.lastFailure == nodestats.Timeout {
			return fmt.Sprintf("%s; if it may take more than %s to answer, set the Deployment's annotation %s to false",
				p.describe(), nodestats.CheckResponseTime, guard.ChecksAnnotation)
		}
		return p.describe() + e.warmUpHint()
	}
	if e.served() > 0 || e.watchedFor < minTime {
		return ""
	}
	// An API may have dropped its front page. If it has visitors, they get some time to show that it works.
	visitors := e.visitors.sum()
	visitorsHadTheirTurn := visitors.Old.Served() == 0 || visitors.New.Total >= minSuccesses || e.watchedFor >= e.shortLimit()
	servesNothing := func(p *path) bool { return guard.Compare(p.paired.New, p.paired.Old) == guard.ServesNothing }
	checksFindNothing := visitorsHadTheirTurn && e.checks.any(servesNothing)
	visitorsFindNothing := visitors.New.Declined >= maxDeclined && e.visitors.counts().Compare() == guard.ServesNothing
	if checksFindNothing || visitorsFindNothing {
		return e.describeDeclined()
	}
	return ""
}

func (e *evidence) warmUpHint() string {
	if e.hasRealProbe() {
		return ""
	}
	return "; if it only needs time to warm up, give it a readiness probe or a Compose healthcheck"
}

// judgeUnready applies the progress deadline. If the old pods are no better, there is nothing to protect.
func (e *evidence) judgeUnready() verdict {
	limit := roomTime
	if e.roomIsComing {
		limit = roomTimeWhileStopping
	}
	hasFailed := e.crashes.hasAny() || e.failsMostVisitors() || e.hasInheritedDoubt() || e.checksLookWrong()
	switch {
	case e.maySkip() && !hasFailed && e.noRoomFor >= limit:
		return e.skip()
	case !e.isPastDeadline(e.unreadyFor):
		return verdict{}
	case len(e.readyOldPods()) == 0:
		return undecided("neither the new pod nor any old pod is ready, so there is nothing to compare")
	case e.noRoom != "": // that is not the spec's fault
		return verdict{state: guard.Rejected, evidence: "there was no room for the new pod: " + e.noRoom + e.howToAccept()}
	}
	return rejectPod("the new pod was not ready for " + duration.HumanDuration(e.unreadyFor))
}

// maySkip reports whether a default trial has no room, and its spec has nothing to prove.
func (t trial) maySkip() bool {
	wasRejected := t.isMarked(guard.FailedVisitorsAnnotation) || t.isMarked(guard.FailedRequestsAnnotation) || t.isMarked(guard.FailedPodAnnotation)
	return t.noRoom != "" && guard.IsAutomatic(t.deployment.Annotations) && !wasRejected
}

func (t trial) skip() verdict {
	return verdict{state: guard.Skipped, evidence: "there is no room for an extra pod: " + t.noRoom}
}

func (e *evidence) describeDeclined() string {
	status := "404 or another 4xx status"
	if p := e.checks.find(func(p *path) bool { return guard.IsDeclined(p.last) }); p != nil {
		status = string(p.last)
	}
	sum := e.visitors.sum().Plus(e.checks.sum())
	return fmt.Sprintf("the new pod served none of %d requests and answered %d with %s, while the old pods served %d of %d",
		sum.New.Total, sum.New.Declined, status, sum.Old.Served(), sum.Old.Total) + e.howToAccept()
}

// describe sums up the requests, and says what the trial could not see.
func (e *evidence) describe() string {
	own := e.checks.sum()
	var checked string
	switch {
	case own.New.Total > 0:
		checked = fmt.Sprintf("it served %d of Holt's own %d requests, and the old pods %d of %d", own.New.Served(), own.New.Total, own.Old.Served(), own.Old.Total)
	case !guard.AllowsChecks(e.deployment.Annotations):
		checked = "Holt's own requests are turned off"
	case e.checks.hasFailed:
		checked = "no node could send Holt's own requests"
	case e.checks.isRefused():
		checked = "it accepted none of Holt's own connections"
	case e.checks.answered == 0:
		checked = "Holt's own requests have had no answer"
	default:
		checked = "it has no site with a path that Holt may request"
	}
	visitors := e.visitors.sum()
	if visitors.New.Total+visitors.Old.Total == 0 && len(e.visitors.silent) == 0 {
		return fmt.Sprintf("the new pod stayed ready for %s without visitors; %s", duration.HumanDuration(e.readyFor), checked)
	}
	return e.visitors.describe() + "; " + checked
}
