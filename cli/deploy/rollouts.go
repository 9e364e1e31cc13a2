package deploy

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

// This file says what the status of a live workload means.

func isWorkload(u object) bool {
	return is(u, apply.Deployment, apply.StatefulSet, apply.DaemonSet, apply.ReplicaSet, apply.Job, apply.Pod)
}

// observed reports whether the object's status reflects its current spec.
func observed(u object) bool {
	return is(u, apply.Job, apply.Pod) || field[int64](u, "status.observedGeneration") >= u.GetGeneration()
}

// rolledOut reports whether a rollout has finished, or has gone as far as its update strategy allows.
func rolledOut(u object) bool {
	want := field[int64](u, "spec.replicas")
	onDelete := field[string](u, "spec.updateStrategy.type") == "OnDelete"
	switch {
	case !observed(u):
		return false
	case isAsleep(u) && want > 0: // it falls asleep only after a rollout has finished or was rejected, and a change of its spec wakes it
		return !isRejected(u)
	case is(u, apply.ReplicaSet):
		return statusCount(u, "replicas") == want && statusCount(u, "availableReplicas") == want
	case is(u, apply.Deployment):
		return statusCount(u, "updatedReplicas") == want && statusCount(u, "replicas") == want && statusCount(u, "availableReplicas") == want
	case is(u, apply.StatefulSet):
		held := field[int64](u, "spec.updateStrategy.rollingUpdate.partition")
		updated := onDelete || statusCount(u, "updatedReplicas") >= want-held
		// A surplus pod may still run the old version, and it counts as a replica until it has stopped.
		return updated && statusCount(u, "replicas") == want && statusCount(u, "availableReplicas") == want
	case is(u, apply.DaemonSet):
		want = statusCount(u, "desiredNumberScheduled")
		return statusCount(u, "numberAvailable") >= want && (onDelete || statusCount(u, "updatedNumberScheduled") >= want)
	case is(u, apply.Job):
		return hasCondition(u, "Complete")
	}
	return hasCondition(u, "Ready") || field[string](u, "status.phase") == string(corev1.PodSucceeded)
}

// isAsleep reports whether a live workload has stopped its pods until the next client comes.
func isAsleep(u object) bool { return sleepPhase(u) == appsleep.Asleep }

func sleepPhase(u object) appsleep.Phase {
	switch {
	case is(u, apply.Deployment):
		return appsleep.StatusOf(typed[appsv1.Deployment](u.Object)).Phase
	case is(u, apply.StatefulSet):
		return appsleep.StatusOf(typed[appsv1.StatefulSet](u.Object)).Phase
	}
	return ""
}

// statusCount returns one of the pod counts in a workload's status.
func statusCount(u object, name string) int64 { return field[int64](u, "status."+name) }

// hasFailed reports whether a Job or a pod has failed. It ignores a Deployment's exceeded progress deadline, which may be
// left over from an earlier deploy.
func hasFailed(u object) bool {
	return hasCondition(u, "Failed") || field[string](u, "status.phase") == string(corev1.PodFailed)
}

// isPaused reports whether an object is a paused Deployment or a suspended Job.
func isPaused(u object) bool {
	return field[bool](u, "spec.paused") || field[bool](u, "spec.suspend")
}

// hasOldPods reports whether a live workload's status counts pods that are not of its current template.
func hasOldPods(u object) bool {
	switch {
	case isAsleep(u): // a StatefulSet does not count the pods that are stopping as updated
		return false
	case is(u, apply.Deployment, apply.StatefulSet):
		return statusCount(u, "replicas") > statusCount(u, "updatedReplicas")
	case is(u, apply.DaemonSet):
		return statusCount(u, "currentNumberScheduled") > statusCount(u, "updatedNumberScheduled")
	}
	return false
}

// isStuckInPause reports whether a live workload cannot finish its rollout until someone resumes it. A paused Deployment whose
// pods are all current can still become ready.
func isStuckInPause(u object) bool {
	if !isPaused(u) || !observed(u) {
		return false
	}
	return is(u, apply.Job) || hasOldPods(u) || statusCount(u, "updatedReplicas") == 0
}

// worst returns the pod with the most restarts, and of these the newest.
func worst(pods []*corev1.Pod) *corev1.Pod {
	return slices.MaxFunc(pods, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(restartCount(a), restartCount(b)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time))
	})
}

func restartCount(pod *corev1.Pod) (n int32) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		n += s.RestartCount
	}
	return n
}

// defaultProgressDeadline is the default of progressDeadlineSeconds.
const defaultProgressDeadline = 10 * time.Minute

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

// guardState returns the state of the current revision's trial, if a guard holds the workload's rollout back.
func (w workload) guardState() guard.State {
	if len(w.revisions) < 2 || !guard.IsRequested(w.live.GetAnnotations()) {
		return ""
	}
	return guard.StateOf(w.revisions[0].GetAnnotations())
}

// hasCurrentTemplate reports whether the newest revision of a Deployment is that of its present pod template.
func (w workload) hasCurrentTemplate() bool {
	template := templateOf(w.revisions[0])
	delete(template.Labels, appsv1.DefaultDeploymentUniqueLabelKey)
	return equality.Semantic.DeepEqual(template, templateOf(w.live))
}

func (w workload) evidenceByRevision() map[types.UID]string {
	all := map[types.UID]string{}
	for _, revision := range w.revisions {
		all[revision.GetUID()] = revision.GetAnnotations()[guard.EvidenceAnnotation]
	}
	return all
}

// trialEvidence says why a guard has let the current revision roll out, or returns "". It does not repeat the earlier evidence.
func (w workload) trialEvidence(earlier map[types.UID]string) string {
	state := w.guardState()
	if state != guard.Passed && state != guard.Undecided && state != guard.Skipped {
		return ""
	}
	evidence := w.revisions[0].GetAnnotations()[guard.EvidenceAnnotation]
	switch {
	case state == guard.Skipped:
		return "warning: it has rolled out without a trial: " + evidence
	case evidence != "" && evidence == earlier[w.revisions[0].GetUID()]:
		return "it got no new trial, because this version has rolled out before"
	}
	return "its trial: " + evidence
}

// isRejected reports whether a workload's status says that its guard has rejected the new version.
func isRejected(live object) bool { return conditionStatus(live, string(guard.Condition)) == "False" }

// heldBecause says how a workload's own spec keeps it from finishing its rollout. It returns "" if it does not.
func heldBecause(live object) string {
	switch {
	case isPaused(live) && !rolledOut(live):
		return "your files pause it. To continue, remove that setting and deploy again"
	case !hasOldPods(live):
		return ""
	case field[string](live, "spec.updateStrategy.type") == "OnDelete":
		return "its update strategy is OnDelete. To replace its old pods, delete them"
	}
	// Nothing else lets a workload with old pods count as rolled out.
	partition := field[int64](live, "spec.updateStrategy.rollingUpdate.partition")
	return fmt.Sprintf("its partition is %d. To replace its old pods, lower the partition", partition)
}

// timeUntilCrash returns the longest time for which a restarted container of the current revision had run before it exited.
func (w workload) timeUntilCrash() (longest time.Duration) {
	for _, pod := range w.pods {
		for _, s := range pod.Status.ContainerStatuses {
			if last := s.LastTerminationState.Terminated; last != nil && !last.StartedAt.IsZero() {
				longest = max(longest, last.FinishedAt.Sub(last.StartedAt.Time))
			}
		}
	}
	return longest
}

func (w workload) restartCount() (n int32) {
	for _, pod := range w.pods {
		n += restartCount(pod)
	}
	return n
}
