package diagnosis

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// slowStart is how long a pod may be unready before its failing probe is an error.
const slowStart = apps.SlowStart

// normalStart is how long a pod may take to become ready, beyond what its probes allow, without a warning.
const normalStart = time.Minute

// nextMissingClaim does not simply advise creating the PVC, because that would start the pod on an empty volume.
const nextMissingClaim = "fix claimName, or create the PVC in the pod's namespace; if it existed before, " +
	"look for its data with holt volume list first, because a new PVC is empty"

// quickStart is how long a live caller ignores the Events of a new pod. Its first probes often fail.
const quickStart = 2 * time.Second

var failureAdvice = []advice{
	{"DeadlineExceeded", "raise activeDeadlineSeconds, and create the pod again"},
	{"OutOf", "remove nodeName so that the scheduler can pick a node with enough room, or lower the pod's requests"},
	{"", "fix the cause, then delete the pod; if it has no controller, create it again"},
}

func (v visit) pod(pod *corev1.Pod) {
	switch {
	case pod.Status.Phase == corev1.PodSucceeded:
		v.state("has succeeded")
		v.checked("the pod's phase")
	case composepod.HasExited(pod):
		v.state("has exited with 0")
	case pod.Status.Phase == corev1.PodFailed:
		v.state("has failed")
		v.failedPod(pod)
	case pod.Spec.NodeName == "":
		v.state("is not scheduled")
		v.unscheduled(pod)
	default:
		v.placed(pod)
	}
}

// pods examines the pods of a workload or a Service. If several pods need the same next step, only the first is reported.
func (v visit) pods(all []*corev1.Pod, keep func(holtapi.Finding) bool) {
	for _, pod := range all {
		if v.Survey && v.clearlyHealthy(pod) {
			continue
		}
		at := v.at(pods, pod.Namespace, pod.Name)
		if !at.first() {
			continue
		}
		others := slices.Clone(v.d.Findings)
		v.amend(func() { at.examine(pod) }, func(f *holtapi.Finding) bool {
			covers := func(o holtapi.Finding) bool { return o.Next == f.Next && o.Severity <= f.Severity }
			return keep(*f) && !slices.ContainsFunc(others, covers)
		})
	}
}

// clearlyHealthy reports whether a survey would find nothing wrong with the pod. That is true of most pods, so skipping them
// saves most of the work.
func (v visit) clearlyHealthy(pod *corev1.Pod) bool {
	if !v.Observed.Usage(pod.Spec.NodeName).Time.IsZero() || len(v.Observed.Warnings(pod.Namespace, pod.UID, v.Now)) > 0 {
		return false
	}
	if len(v.Observed.Lapses(pod, v.Now)) > 0 {
		return false
	}
	for _, s := range containers(pod) {
		if !s.Ready || s.State.Waiting != nil || s.LastTerminationState.Terminated != nil || len(s.AllocatedResourcesStatus) > 0 {
			return false
		}
	}
	return pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil && podutil.Ready(pod)
}

func anyFinding(holtapi.Finding) bool { return true }

func (v visit) failedPod(pod *corev1.Pod) {
	for c, s := range containers(pod) {
		if end := s.State.Terminated; pod.Status.Reason == "" && end != nil && end.ExitCode != 0 {
			v.exited(holtapi.SeverityWarning, pod, c, "exited", end, false)
			return
		}
	}
	next := adviceFor(failureAdvice, pod.Status.Reason)
	if pod.Status.Reason == "Evicted" {
		next = evictionAdvice(pod.Status.Message) + "; then delete the pod"
	}
	v.warn(holtapi.Joined("has failed", pod.Status.Reason, pod.Status.Message), next, v.kubectl("describe"))
}

func (v visit) placed(pod *corev1.Pod) {
	ready := ptr.Deref(podutil.Condition(pod, corev1.PodReady), corev1.PodCondition{})
	v.state("is not ready on node %s", pod.Spec.NodeName)
	if ready.Status == corev1.ConditionTrue {
		v.state("is ready on node %s", pod.Spec.NodeName)
	}
	v.checked("containers", "restarts", "readiness")
	before := len(v.d.Findings)
	if ready.Status != corev1.ConditionTrue && v.lostNode(pod) {
		v.builtinVolumesOf(pod)
		return
	}
	v.blockedRestart(pod)
	for c, s := range containers(pod) {
		v.container(pod, c, s)
		v.unhealthyDevices(c, s)
	}
	v.builtinVolumesOf(pod)
	if pod.Status.Phase == corev1.PodPending && len(v.d.Findings) == before {
		v.resourceClaimsOf(pod)
		v.importsOf(pod)
		v.driversOf(pod)
	}
	if len(v.d.Findings) == before {
		v.flapping(pod)
	}
	isExplained := len(v.d.Findings) > before
	if ready.Status != corev1.ConditionTrue && !isExplained {
		v.unready(pod, ready)
	}
	v.stuckResize(pod)
	v.resizesOf(pod)
	v.shortages(pod)
	programFails := slices.ContainsFunc(v.d.Findings, func(f holtapi.Finding) bool { return f.Unexplained != "" && f.NeedsAttention() })
	if programFails {
		v.suspects(pod)
	}
}

// blockedRestart reports the Event that keeps a pod from starting again after it has lost its shim. The containers' states
// only show why they stopped.
func (v visit) blockedRestart(pod *corev1.Pod) {
	if !hasLostShim(pod) {
		return
	}
	if last := v.lastEvent(pod); last != nil && last.Type == corev1.EventTypeWarning && setupAdvice[last.Reason] != nil {
		v.fail(holtapi.Joined(last.Reason, last.Message), v.adviceForPodSetup(pod, last), v.kubectl("describe"))
	}
}

// hasLostShim reports whether a container has stopped along with the pod's shim, and has not run since.
func hasLostShim(pod *corev1.Pod) bool {
	for _, s := range containers(pod) {
		end := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
		if s.State.Running == nil && end != nil && podrules.StoppedByNode(end) {
			return true
		}
	}
	return false
}
