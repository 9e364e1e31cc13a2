package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// steady is how long pods must stay ready. A container without a probe is ready for a moment before it crashes.
const steady = 2 * time.Second

// defaultProgressDeadline is the default of progressDeadlineSeconds.
const defaultProgressDeadline = 10 * time.Minute

var errDeleted = errors.New("it was deleted during the deploy; a Job needs a ttlSecondsAfterFinished of at least 10, so that its result can be read")

// workload is a live workload with its revisions and pods.
type workload struct {
	live object
	// revisions are ReplicaSets or ControllerRevisions, the current revision first.
	revisions []object
	// pods belong to the current revision, and oldPods to the others.
	pods, oldPods []*corev1.Pod
	// terminating is set if some pods are being deleted. They are in neither list.
	terminating bool
}

func isWorkload(u object) bool {
	return is(u, deploymentKind, statefulSetKind, daemonSetKind, jobKind, podKind)
}

func (r *run) awaitWorkloads(ctx context.Context, stage []object) error {
	seen := map[object]workload{}
	wasUnready := map[object]bool{}
	workloads := slices.DeleteFunc(slices.Clone(stage), func(u object) bool { return !isWorkload(u) })
	pending, err := r.await(ctx, workloads, func(ctx context.Context, u object) (o observation, err error) {
		live, err := r.cluster.Get(ctx, u)
		if err != nil {
			return o, err
		}
		if live == nil {
			return o, errDeleted
		}
		if err := r.verify(ctx, u, live); err != nil {
			return o, err
		}
		if seen[u], err = r.readWorkload(ctx, live); err != nil {
			return o, err
		}
		if err := r.skipBackOff(ctx, seen[u]); err != nil {
			return o, err
		}
		// If the diagnosis does, the workload stays unready and is polled again.
		o = r.observe(ctx, u, seen[u])
		wasUnready[u] = wasUnready[u] || !o.ready || o.restarts > 0
		if wasUnready[u] && !is(u, jobKind) && o.state == "" {
			o.steady = steady
		}
		return o, nil
	})
	if err != nil {
		return err
	}
	blamed := culprits(pending)
	for _, w := range pending {
		if !slices.Contains(blamed, w) {
			r.say("%s is still starting.", apply.Name(w.object))
		} else if !w.last.ready || !w.starting() { // a crashing container may happen to be ready at this moment
			// explain only prints, which includes any failure to read a log.
			r.explain(ctx, seen[w.object], w.why)
		}
		if !w.last.failed {
			r.warnOfUnwatchedBackend(w.object)
		}
		delete(seen, w.object)
	}
	for _, u := range workloads {
		if w, ready := seen[u]; ready {
			r.rememberReady(w)
			if !r.onlyStarts && !r.finished[keyOf(u)] {
				r.noteIfHeld(w.live)
			}
		}
	}
	if len(pending) > 0 && r.onlyStarts {
		return fmt.Errorf("%s did not become ready: fix the problem above, and start the project again", names(blamed))
	}
	if len(pending) > 0 && r.target != nil {
		return fmt.Errorf("the rollback failed at %s: fix the problem above and roll back again", names(blamed))
	}
	if len(pending) > 0 {
		return fmt.Errorf("the deploy failed at %s, so nothing was pruned: fix the problem above and deploy again", names(blamed))
	}
	return nil
}

func (r *run) rememberReady(w workload) {
	hasServed := len(w.pods) > 0 || isAsleep(w.live) && rolledOut(w.live)
	if len(w.revisions) > 0 && hasServed {
		r.record.ready[keyOf(w.live).String()] = w.revisions[0].GetName()
	}
}

// observe judges a live workload. inFiles is the same workload as the project defines it.
func (r *run) observe(ctx context.Context, inFiles object, w workload) (o observation) {
	switch {
	case r.finished[keyOf(inFiles)]:
		o = observation{ready: true, state: cmp.Or(r.skippedState(inFiles), "has finished, and will not be restarted")}
	case w.guardState() == guard.Rejected:
		o = r.rejected(ctx, w)
	case rolledOut(w.live) && isScaledToZero(w.live):
		o = observation{ready: true, state: "is scaled to 0"}
	case w.guardState() == guard.Trying && isAsleep(w.live): // it is about to wake for the trial
	case rolledOut(w.live) && isAsleep(w.live):
		o = observation{ready: true, state: "is asleep", why: r.remainingProblems(ctx, w.live)}
	case rolledOut(w.live), isPaused(inFiles) && observed(w.live):
		o.ready = true
		o.state = r.skippedState(inFiles)
		o.why = r.remainingProblems(ctx, w.live)
	case isStuckInPause(w.live):
		o = r.pausedByHand(w.live)
	default:
		o = r.examine(ctx, w)
	}
	if w.guardState() == guard.Trying {
		o.progress = fmt.Sprintf("is trying revision %d on one pod", revisionNumber(w.revisions[0]))
	}
	hadTrial := w.guardState() == guard.Passed || w.guardState() == guard.Undecided
	if hadTrial && r.record.ready[keyOf(w.live).String()] != w.revisions[0].GetName() {
		o.evidence = w.revisions[0].GetAnnotations()[guard.EvidenceAnnotation]
	}
	o.updated = int64(len(w.pods))
	for _, pod := range w.pods {
		o.restarts += restarts(pod)
	}
	return o
}

// remainingProblems returns what holt status would list for a workload that has rolled out.
func (r *run) remainingProblems(ctx context.Context, live object) holtapi.Diagnosis {
	o, _ := r.diagnose(ctx, live)
	o.why.Findings = slices.DeleteFunc(o.why.Findings, func(f holtapi.Finding) bool { return !f.NeedsAttention() })
	return o.why
}

// examine diagnoses a workload that is not ready, through one of its new pods if possible. The diagnosis of the workload
// itself would include the faults of old pods, and would report a slow start as an error.
// A failed diagnosis yields an observation that is neither ready nor faulty, so the caller polls again.
func (r *run) examine(ctx context.Context, w workload) (o observation) {
	unready := slices.DeleteFunc(slices.Clone(w.pods), podutil.Ready)
	failed := hasFailed(w.live)
	switch {
	case failed || is(w.live, jobKind):
		o, _ = r.diagnose(ctx, w.live)
		o.failed = failed
		if failed && o.faulty && is(w.live, jobKind) {
			o.why.Findings[0].Next = nextAfterFailedJob
		}
		return o
	case len(unready) > 0:
		pod := worst(unready)
		o, _ = r.diagnose(ctx, newObject(podKind, pod.Namespace, pod.Name))
	case is(w.live, deploymentKind) && len(w.revisions) > 0:
		o, _ = r.diagnose(ctx, w.revisions[0])
	default:
		o, _ = r.diagnose(ctx, w.live)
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

// worst returns the pod with the most restarts, and of these the newest.
func worst(pods []*corev1.Pod) *corev1.Pod {
	return slices.MaxFunc(pods, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(restarts(a), restarts(b)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time))
	})
}

func restarts(pod *corev1.Pod) (n int32) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		n += s.RestartCount
	}
	return n
}

// probeFails reports whether a running container fails a probe, and how long the specification allows that.
func (w workload) probeFails() (grace time.Duration, fails bool) {
	for _, pod := range w.pods {
		for _, c := range pod.Spec.Containers {
			unready := func(s corev1.ContainerStatus) bool { return s.Name == c.Name && s.State.Running != nil && !s.Ready }
			if cmp.Or(c.StartupProbe, c.ReadinessProbe) != nil && slices.ContainsFunc(pod.Status.ContainerStatuses, unready) {
				grace = max(grace, probeTime(c.StartupProbe), probeTime(c.ReadinessProbe))
				fails = true
			}
		}
	}
	// A deadline above the default means that a slow start is expected. Compose's start_period is translated that way.
	deadline := time.Duration(field[int64](w.live, "spec.progressDeadlineSeconds")) * time.Second
	return grace + max(0, deadline-defaultProgressDeadline), fails
}

// probeTime is how long a probe takes to fail for certain. A probe that never gives up gets a minute.
func probeTime(p *corev1.Probe) time.Duration {
	if p == nil {
		return 0
	}
	seconds := int64(p.InitialDelaySeconds) + int64(p.PeriodSeconds)*int64(max(p.FailureThreshold, p.SuccessThreshold))
	if seconds >= math.MaxInt32 {
		return time.Minute
	}
	return time.Duration(seconds) * time.Second
}

// observed reports whether the object's status reflects its current spec.
func observed(u object) bool {
	return is(u, jobKind, podKind) || field[int64](u, "status.observedGeneration") >= u.GetGeneration()
}

// rolledOut reports whether a rollout has finished, or has gone as far as its update strategy allows.
func rolledOut(u object) bool {
	want := field[int64](u, "spec.replicas")
	onDelete := field[string](u, "spec.updateStrategy.type") == "OnDelete"
	switch {
	case !observed(u):
		return false
	case isAsleep(u) && want > 0: // it falls asleep only after a rollout has finished or was rejected, and a change of its spec wakes it
		return conditionStatus(u, string(guard.Condition)) != "False"
	case is(u, deploymentKind):
		return statusCount(u, "updatedReplicas") == want && statusCount(u, "replicas") == want && statusCount(u, "availableReplicas") == want
	case is(u, statefulSetKind):
		held := field[int64](u, "spec.updateStrategy.rollingUpdate.partition")
		updated := onDelete || statusCount(u, "updatedReplicas") >= want-held
		// A surplus pod may still run the old version, and it counts as a replica until it has stopped.
		return updated && statusCount(u, "replicas") == want && statusCount(u, "availableReplicas") == want
	case is(u, daemonSetKind):
		want = statusCount(u, "desiredNumberScheduled")
		return statusCount(u, "numberAvailable") >= want && (onDelete || statusCount(u, "updatedNumberScheduled") >= want)
	case is(u, jobKind):
		return hasCondition(u, "Complete")
	}
	return hasCondition(u, "Ready") || field[string](u, "status.phase") == string(corev1.PodSucceeded)
}

// isAsleep reports whether a live workload has stopped its pods until the next client comes.
func isAsleep(u object) bool {
	switch {
	case is(u, deploymentKind):
		return appsleep.IsAsleep(typed[appsv1.Deployment](u.Object))
	case is(u, statefulSetKind):
		return appsleep.IsAsleep(typed[appsv1.StatefulSet](u.Object))
	}
	return false
}

// statusCount returns one of the pod counts in a workload's status.
func statusCount(u object, name string) int64 { return field[int64](u, "status."+name) }

// hasFailed reports whether a Job or a pod has failed. It ignores a Deployment's exceeded progress deadline, which may be
// left over from an earlier deploy.
func hasFailed(u object) bool {
	return hasCondition(u, "Failed") || field[string](u, "status.phase") == string(corev1.PodFailed)
}

func (r *run) readWorkload(ctx context.Context, live object) (w workload, err error) {
	w.live = live
	if is(live, podKind) {
		w.pods = append(w.pods, typed[corev1.Pod](live.Object))
		return w, nil
	}
	if !observed(live) { // the newest revision is not the current revision yet
		return w, nil
	}
	selector := selectorOf(live)
	if w.revisions, err = r.revisions(ctx, live, selector); err != nil {
		return w, err
	}
	owners := append([]object{live}, w.revisions...)
	pods, err := r.cluster.List(ctx, podKind, selector, live.GetNamespace())
	if err != nil {
		return w, err
	}
	for _, u := range pods {
		pod := typed[corev1.Pod](u.Object)
		hash := cmp.Or(pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey], pod.Labels[appsv1.ControllerRevisionHashLabelKey])
		isOwned := slices.ContainsFunc(owners, func(owner object) bool { return metav1.IsControlledBy(pod, owner) })
		switch {
		case pod.DeletionTimestamp != nil:
			w.terminating = true
		case pod.Status.Phase == corev1.PodFailed && !is(live, jobKind): // its controller replaces it
		case !isOwned: // it only matches the selector
		case len(w.revisions) == 0 || strings.HasSuffix(w.revisions[0].GetName(), hash):
			w.pods = append(w.pods, pod)
		default:
			w.oldPods = append(w.oldPods, pod)
		}
	}
	return w, nil
}

func (r *run) revisions(ctx context.Context, live object, selector string) ([]object, error) {
	kind := revisionKind
	if is(live, deploymentKind) {
		kind = replicaSetKind
	}
	all, err := r.cluster.List(ctx, kind, selector, live.GetNamespace())
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(u object) bool { return !metav1.IsControlledBy(u, live) })
	slices.SortFunc(all, func(a, b object) int { return cmp.Compare(revisionNumber(b), revisionNumber(a)) })
	return all, nil
}

func revisionNumber(u object) int64 {
	n, _ := strconv.ParseInt(u.GetAnnotations()[revisions.Annotation], 10, 64) // a ControllerRevision has a field instead
	return cmp.Or(field[int64](u, "revision"), n)
}
