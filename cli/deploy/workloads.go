package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// steady is how long pods must stay ready. A container without a probe is ready for a moment before it crashes.
const steady = 2 * time.Second

// awaitWorkloads waits until the workloads of some steps are ready, or have stopped. Unless isLast is set, it does not wait for them to
// prove steady, which verifyAll then checks.
func (e *executor) awaitWorkloads(ctx context.Context, stage []*step, isLast bool) error {
	steps := map[object]*step{}
	var objects []object
	for _, s := range stage {
		isSwitched := s.action == stops || s.action == starts
		if s.action != deletes && (isWorkload(s.object) || isSwitched) {
			steps[s.object] = s
			objects = append(objects, s.object)
		}
	}
	pending, err := e.watcher.await(ctx, objects, func(ctx context.Context, live state, u object) (observation, error) {
		if steps[u].action == stops {
			return e.observeStop(live, u), nil
		}
		o, err := e.track(ctx, steps[u], live)
		if !isLast {
			o.steady = 0
		}
		return o, err
	})
	if err != nil {
		return err
	}
	live := e.state()
	blamed := culprits(pending)
	for _, w := range pending {
		switch {
		case steps[w.object].action == stops:
			return fmt.Errorf("%s has not stopped within the --timeout: run %s", apply.Name(w.object), e.command("why", w.object))
		case !slices.Contains(blamed, w):
			e.say("%s is still starting.", apply.Name(w.object))
		case !w.last.ready || !w.starting(): // a crashing container may happen to be ready at this moment
			e.explain(ctx, live.workload(cmp.Or(live.get(w.object), w.object)), w.why)
			if s := steps[w.object]; s.replacesPods && isRecreated(s.object) {
				e.say("The old pods of %s have stopped.", apply.Name(w.object))
			}
		}
	}
	if len(pending) > 0 {
		err := fmt.Errorf("the command failed at %s: fix the problem above and %s", names(blamed), e.next)
		if slices.ContainsFunc(blamed, (*waiter).condemnsRelease) {
			failsWithoutGuard := func(w *waiter) bool { return !w.last.isRejected }
			return rejection{error: err, isFinal: slices.ContainsFunc(blamed, failsWithoutGuard)}
		}
		return err
	}
	for _, u := range objects {
		if present := live.get(u); present != nil && steps[u].live != u {
			e.noteIfHeld(present)
		}
	}
	return nil
}

func (e *executor) noteIfHeld(live object) {
	cause := heldBecause(live)
	if cause != "" && !hasFinished(live) && !slices.Contains(e.held, apply.Name(live)) {
		e.held = append(e.held, apply.Name(live))
		e.say("Warning: %s is not fully rolled out, because %s.", apply.Name(live), cause)
	}
}

func (e *executor) observeStop(live state, u object) observation {
	if is(u, apply.CronJob) {
		return observation{ready: true, state: "is suspended"}
	}
	pod := live.remainingPod(u)
	if pod == nil {
		return observation{ready: true, state: "is stopped"}
	}
	cause := fmt.Sprintf("%s has not exited yet. To see why, run: %s", apply.Name(pod), e.command("why", pod))
	return observation{why: holtapi.Diagnosis{Findings: []holtapi.Finding{{Cause: cause}}}}
}

// track observes the workload of a step, and keeps the step's progress up to date.
func (e *executor) track(ctx context.Context, s *step, live state) (observation, error) {
	present := live.get(s.object)
	if err := e.verify(ctx, s, present); err != nil {
		return observation{}, err
	}
	if is(present, apply.CronJob) {
		return observation{ready: true, state: "is resumed"}, nil
	}
	done := e.progress[s]
	if len(s.evicts) > 0 && !done.hasEvicted && observed(present) {
		done.hasEvicted = true
		return observation{}, e.deleteAll(ctx, s.evicts, metav1.DeletePropagationBackground)
	}
	w := live.workload(present)
	if e.plan.skipsTrials && w.guardState().IsUnproven() && w.hasCurrentTemplate() {
		return observation{}, e.skipTrial(ctx, w)
	}
	o := e.observe(ctx, s, w)
	if o.restarts != done.restarts {
		done.steadyAt = time.Time{}
	}
	done.isStarting = done.isStarting || o.restarts > 0 || observed(present) && !o.ready
	done.restarts = o.restarts
	if done.isStarting && !is(present, apply.Job) && o.state == "" {
		o.steady = steady
		hasHadItsTrial := isComposeService(present) && time.Duration(field[int64](present, "spec.minReadySeconds"))*time.Second > steady
		if hasHadItsTrial {
			o.steady = 0
		}
		if o.restarts > 0 && (s.live == nil || s.replacesPods) {
			o.steady = steady + min(w.timeUntilCrash(), e.Patience)
		}
	}
	if !o.ready {
		done.steadyAt = time.Time{}
	} else if done.steadyAt.IsZero() {
		done.steadyAt = time.Now().Add(o.steady)
	}
	return o, nil
}

// skipTrial lets the current revision of a workload roll out, whatever its guard thinks of it.
func (e *executor) skipTrial(ctx context.Context, w workload) error {
	verdict := map[string]any{guard.StateAnnotation: guard.Passed, guard.EvidenceAnnotation: "a rollback or --no-guard has skipped the trial"}
	_, err := e.patch(ctx, patch{w.revisions[0], annotationPatch(verdict)})
	return err
}

// observe judges the live workload of a step.
func (e *executor) observe(ctx context.Context, s *step, w workload) (o observation) {
	switch {
	case hasFinished(w.live) && s.mustBeHealthy:
		o = failure(w.live, "finished", holtapi.Finding{Cause: "it exited with 0, but another service waits for it to be healthy",
			Next: "correct its command, or wait for service_completed_successfully", Command: e.command("logs", w.live)})
	case hasFinished(w.live):
		o = observation{ready: true, state: cmp.Or(s.outcome, "has finished, and will not be restarted")}
	case w.guardState() == guard.Rejected:
		o = e.rejected(ctx, w)
	case rolledOut(w.live) && isScaledToZero(w.live):
		o = observation{ready: true, state: "is scaled to 0"}
	case w.guardState() == guard.Trying && isAsleep(w.live): // it is about to wake for the trial
	case rolledOut(w.live) && isAsleep(w.live):
		o = observation{ready: true, state: "is asleep", why: e.remainingProblems(ctx, w.live)}
	case rolledOut(w.live), isPaused(s.object) && observed(w.live):
		o = observation{ready: true, state: s.outcome, why: e.remainingProblems(ctx, w.live)}
	case isStuckInPause(w.live):
		o = e.pausedByHand(w.live)
	default:
		o = e.examine(ctx, w)
	}
	if w.guardState() == guard.Trying {
		o.progress = fmt.Sprintf("is trying revision %d on one pod", revisionNumber(w.revisions[0]))
		delete(s.earlierTrials, w.revisions[0].GetUID())
	}
	if s.action == changes && (s.replacesPods || isRejected(s.live)) && !e.plan.skipsTrials {
		o.evidence = w.trialEvidence(s.earlierTrials)
	}
	isGuarded := !e.plan.skipsTrials && guard.IsRequested(w.live.GetAnnotations()) && is(w.live, apply.Deployment) && rolls(w.live)
	o.isReplacing = isGuarded && len(w.oldPods) > 0
	o.updated = int64(len(w.pods))
	o.restarts = w.restartCount()
	return o
}

// rejected fails a workload whose guard has rejected it. It waits for the Deployment's status, on which the diagnosis relies.
func (e *executor) rejected(ctx context.Context, w workload) (o observation) {
	if e.acceptsOldVersion {
		o.ready = isAsleep(w.live) || statusCount(w.live, "availableReplicas") >= field[int64](w.live, "spec.replicas")
		o.state = "is ready with its old version, because its guard has rejected the new one"
		return o
	}
	if !isRejected(w.live) {
		return o
	}
	o, _ = e.diagnose(ctx, w.live)
	o.failed = true
	o.faulty = true
	o.isRejected = true
	return o
}

// pausedByHand fails a workload that is paused in the cluster, but not in the files. The deploy does not resume it, because
// someone may have paused it to stop a bad release.
func (e *executor) pausedByHand(live object) observation {
	finding := holtapi.Finding{
		Cause:   "it is paused in the cluster, but not in your files, so the new version does not start",
		Next:    "resume it, and then deploy again",
		Command: e.command("rollout resume", live),
	}
	if is(live, apply.Job) {
		finding.Command = e.command("patch", live) + ` -p '{"spec":{"suspend":false}}'`
	}
	return failure(live, "paused", finding)
}

// failure is the observation of a workload that will never be ready, for a reason that only the command knows.
func failure(live object, state string, finding holtapi.Finding) observation {
	finding.Severity = holtapi.SeverityError
	why := holtapi.Diagnosis{Object: apply.Name(live), Namespace: live.GetNamespace(), State: state, Findings: []holtapi.Finding{finding}}
	return observation{failed: true, faulty: true, why: why}
}

// remainingProblems returns what holt status would list for a workload that has rolled out.
func (e *executor) remainingProblems(ctx context.Context, live object) holtapi.Diagnosis {
	o, _ := e.diagnose(ctx, live)
	o.why.Findings = slices.DeleteFunc(o.why.Findings, func(f holtapi.Finding) bool { return !f.NeedsAttention() })
	return o.why
}

// examine diagnoses a workload that is not ready, through one of its new pods if possible. The diagnosis of the workload
// itself would include the faults of old pods, and would report a slow start as an error.
// A failed diagnosis yields an observation that is neither ready nor faulty, so the caller polls again.
func (e *executor) examine(ctx context.Context, w workload) (o observation) {
	unready := slices.DeleteFunc(slices.Clone(w.pods), podutil.Ready)
	failed := hasFailed(w.live)
	switch {
	case failed || is(w.live, apply.Job):
		o, _ = e.diagnose(ctx, w.live)
		o.failed = failed
		if failed && o.faulty && is(w.live, apply.Job) {
			o.why.Findings[0].Next = nextAfterFailedJob
		}
		return o
	case len(unready) > 0:
		o, _ = e.diagnose(ctx, podObject(worst(unready)))
	case len(w.pods) > 0 && w.guardState() == guard.Trying: // only the verdict is missing
	case is(w.live, apply.Deployment) && len(w.revisions) > 0:
		o, _ = e.diagnose(ctx, w.revisions[0])
	default:
		o, _ = e.diagnose(ctx, w.live)
	}
	resolvesItself := o.faulty && o.why.Findings[0].ResolvesItself
	inTransition := w.terminating || !observed(w.live) || resolvesItself
	if len(unready) == 0 && inTransition {
		o.faulty = false
	}
	if !o.faulty {
		o.grace, o.faulty = w.probeFails()
	}
	return o
}
