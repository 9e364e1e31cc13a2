package diagnosis

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler"
)

func (v visit) unscheduled(pod *corev1.Pod) {
	v.checked("claims", "the scheduler's filters")
	before := len(v.d.Findings)
	v.claimsOf(pod)
	v.resourceClaimsOf(pod)
	condition := ptr.Deref(podutil.Condition(pod, corev1.PodScheduled), corev1.PodCondition{})
	age := v.Now.Sub(pod.CreationTimestamp.Time)
	hasVerdict := condition.Reason != ""
	switch {
	case len(v.d.Findings) > before: // a claim is the cause, so the choice of node does not matter
	case usesOtherScheduler(pod) && !hasVerdict && age > normalStart: // explaining such a pod costs nothing
		v.placement(pod, scheduler.Explain(v.View, pod))
	case v.Survey && !hasVerdict && age < slowStart:
		v.wait("not scheduled yet", "wait for the scheduler", "")
	case v.Survey:
		v.lastVerdict(pod, condition)
	case v.d.Placement == nil: // each call takes time in proportion to the cluster
		v.placement(pod, scheduler.Explain(v.View, pod))
	}
}

// lastVerdict reports why a pod has no node, for a survey. The condition has the scheduler's summary of all nodes.
func (v visit) lastVerdict(pod *corev1.Pod, condition corev1.PodCondition) {
	message, _, _ := strings.Cut(condition.Message, " preemption:")
	next := ""
	if condition.Reason == corev1.PodReasonUnschedulable && v.mayExplain() {
		next = strings.Join(slices.Compact(scheduler.Explain(v.View, pod).Help), " ")
	}
	// A pod with a PVC is unschedulable for a moment while its volume is being provisioned.
	isStuck := condition.Reason == corev1.PodReasonUnschedulable && pod.Status.NominatedNodeName == ""
	v.addFinding(holtapi.Finding{Severity: errorIf(isStuck), Cause: holtapi.Joined("not scheduled", message), OfSetup: true,
		Next:    cmp.Or(next, "run holt why on the pod to see why each node was ruled out"),
		Command: holtapi.InNamespace("holt why pod/"+pod.Name, pod.Namespace)})
}

func (v visit) placement(pod *corev1.Pod, e holtapi.Explanation) {
	v.d.Placement = &e
	switch {
	case len(pod.Spec.SchedulingGates) > 0:
		v.warn(e.Status, "start the controller that removes the scheduling gates, or remove spec.schedulingGates", v.kubectl("edit"))
	case e.Nearest != "":
		cause := e.Status + " The closest match is " + e.Nearest + "."
		next := strings.Join(slices.Compact(slices.Clone(e.Help)), " ")
		v.add(errorIf(pod.Status.NominatedNodeName == ""), cause, next, "")
	case len(e.Nodes) > 0:
		v.wait(e.Status, "wait; if the pod stays unscheduled, look for a pending PVC or a webhook that rejects its binding", "holt status")
	case !usesOtherScheduler(pod):
		v.fail(e.Status, "add a node", "holt agent --help")
	default:
		v.warn(e.Status, "start that scheduler, or remove schedulerName", "")
	}
}

func usesOtherScheduler(pod *corev1.Pod) bool {
	name := cmp.Or(pod.Spec.SchedulerName, corev1.DefaultSchedulerName)
	return !slices.ContainsFunc(scheduler.Profiles(), func(p scheduler.Profile) bool { return p.Name == name })
}

func (v visit) claimsOf(pod *corev1.Pod) {
	for i := range pod.Spec.Volumes {
		name, ephemeral := volumeutil.ClaimOf(pod, &pod.Spec.Volumes[i])
		if name == "" {
			continue
		}
		next := v.at(claims, pod.Namespace, name)
		switch c, allowed := read[*corev1.PersistentVolumeClaim](next); {
		case c != nil:
			next.examine(c)
		case allowed && ephemeral:
			v.refusal(v.lastEvent(pod, failedCreate))
		case allowed:
			next.fail("does not exist", nextMissingClaim, "")
		}
	}
}
