package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler"
)

// slowStart is how long a pod may be unready before its failing probe is an error.
const slowStart = apps.SlowStart

// quickStart is how long a live caller ignores the Events of a new pod. Its first probes often fail.
const quickStart = 2 * time.Second

var failureAdvice = []advice{
	{"DeadlineExceeded", "raise activeDeadlineSeconds, and create the pod again"},
	{"Evicted", "raise the pod's requests or limits for that resource, or free up that resource on the node; then delete the pod"},
	{"OutOf", "remove nodeName so that the scheduler can pick a node with enough room, or lower the pod's requests"},
	{"", "fix the cause, then delete the pod; if it has no controller, create it again"},
}

func (v visit) pod(pod *corev1.Pod) {
	switch {
	case pod.Status.Phase == corev1.PodSucceeded:
		v.state("has succeeded")
		v.checked("the pod's phase")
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
func (v visit) pods(all []*corev1.Pod, keep func(whyapi.Finding) bool) {
	for _, pod := range all {
		if v.Survey && clearlyHealthy(pod) {
			continue
		}
		at := v.at(pods, pod.Namespace, pod.Name)
		others := v.d.Findings
		if !at.first() {
			continue
		}
		v.d.Findings = nil
		at.examine(pod)
		found := v.d.Findings
		v.d.Findings = others
		for _, f := range found {
			covers := func(o whyapi.Finding) bool { return o.Next == f.Next && o.Severity <= f.Severity }
			if keep(f) && !slices.ContainsFunc(others, covers) {
				v.d.Add(f)
			}
		}
	}
}

// clearlyHealthy reports whether a survey would find nothing wrong with the pod. That is true of most pods, so skipping them
// saves most of the work.
func clearlyHealthy(pod *corev1.Pod) bool {
	for _, s := range containers(pod) {
		if !s.Ready || s.State.Waiting != nil || s.LastTerminationState.Terminated != nil || len(s.AllocatedResourcesStatus) > 0 {
			return false
		}
	}
	return pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil && podutil.Ready(pod)
}

func anyFinding(whyapi.Finding) bool { return true }

func (v visit) failedPod(pod *corev1.Pod) {
	for c, s := range containers(pod) {
		if end := s.State.Terminated; pod.Status.Reason == "" && end != nil && end.ExitCode != 0 {
			v.warn(describeExit(c, "exited", end), exitAdvice(c, end), logs(pod, c, end, ""))
			return
		}
	}
	v.warn(whyapi.Joined("has failed", pod.Status.Reason, pod.Status.Message), adviceFor(failureAdvice, pod.Status.Reason), v.kubectl("describe"))
}

// placementAdvice is for a survey, which has only the scheduler's message.
var placementAdvice = []advice{
	{problem.TextInsufficient, "lower the pod's requests, or add a node"},
	{problem.TextTooManyPods, "remove pods, or add a node"},
	{"unschedulable", "uncordon a node, or add a node"},
	{"affinity", "fix the pod's selector or affinity, or label a node"},
	{"taint", "add a toleration to the pod, or fix what caused the taint"},
	{"", "run holt why on the pod to see why each node was ruled out"},
}

func (v visit) unscheduled(pod *corev1.Pod) {
	v.checked("claims", "the scheduler's filters")
	before := len(v.d.Findings)
	v.claimsOf(pod)
	v.resourceClaimsOf(pod)
	condition := ptr.Deref(podutil.Condition(pod, corev1.PodScheduled), corev1.PodCondition{})
	switch {
	case len(v.d.Findings) > before: // a claim is the cause, so the choice of node does not matter
	case v.Live && v.Survey && condition.Reason == "" && v.Now.Sub(pod.CreationTimestamp.Time) < slowStart:
		v.wait("not scheduled yet", "wait for the scheduler", "")
	case v.Survey: // the condition has the scheduler's last verdict
		if v.Live {
			condition.Message, _, _ = strings.Cut(condition.Message, " preemption:")
		}
		v.add(errorIf(condition.Reason == corev1.PodReasonUnschedulable), whyapi.Joined("not scheduled", condition.Message),
			adviceFor(placementAdvice, condition.Message),
			whyapi.InNamespace("holt why pod/"+pod.Name, pod.Namespace))
	case v.d.Placement == nil: // each call takes time in proportion to the cluster
		v.placement(pod, scheduler.Explain(v.View, pod))
	}
}

func (v visit) placement(pod *corev1.Pod, e whyapi.Explanation) {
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
	case slices.ContainsFunc(scheduler.Profiles(), func(p scheduler.Profile) bool { return p.Name == pod.Spec.SchedulerName }):
		v.fail(e.Status, "add a node", "holt agent --help")
	default:
		v.warn(e.Status, "start that scheduler, or remove schedulerName", "")
	}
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
			next.fail("does not exist", "create the PVC in the pod's namespace, or fix claimName", "")
		}
	}
}

func (v visit) placed(pod *corev1.Pod) {
	ready := ptr.Deref(podutil.Condition(pod, corev1.PodReady), corev1.PodCondition{})
	v.state("is not ready on node %s", pod.Spec.NodeName)
	if ready.Status == corev1.ConditionTrue {
		v.state("is ready on node %s", pod.Spec.NodeName)
	}
	v.checked("containers", "restarts", "readiness")
	v.unchecked("the program's responses and logs")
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
	if ready.Status != corev1.ConditionTrue && len(v.d.Findings) == before {
		v.unready(pod, ready)
	}
	v.stuckResize(pod)
	v.resizesOf(pod)
	v.egress(pod)
}

// blockedRestart reports the Event that keeps a pod from starting again after it has lost its shim. The containers' states
// only show why they stopped.
func (v visit) blockedRestart(pod *corev1.Pod) {
	if !hasLostShim(pod) {
		return
	}
	if last := v.lastEvent(pod); last != nil && last.Type == corev1.EventTypeWarning && setupAdvice[last.Reason] != nil {
		v.fail(whyapi.Joined(last.Reason, last.Message), v.adviceForPodSetup(pod, last), v.kubectl("describe"))
	}
}

// hasLostShim reports whether a container has stopped along with the pod's shim, and has not run since.
func hasLostShim(pod *corev1.Pod) bool {
	for _, s := range containers(pod) {
		end := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
		if s.State.Running == nil && end != nil && (end.Reason == "ShimDied" || end.Reason == "Fenced") {
			return true
		}
	}
	return false
}

// lostNode adds a finding if the pod's node is missing or not ready, and reports whether it did.
func (v visit) lostNode(pod *corev1.Pod) bool {
	if pod.Spec.NodeName == "" {
		return false
	}
	next := v.at(nodes, "", pod.Spec.NodeName)
	switch n, allowed := read[*corev1.Node](next); {
	case !allowed && v.Live && pod.DeletionTimestamp != nil && apps.PodStatusOf(v.View, pod, v.Now).Faulty: // the pod's state already reveals this
		v.fail("its node "+pod.Spec.NodeName+" is lost", "ask an administrator to start the node, or to delete the node if its machine is gone", v.kubectl("describe"))
	case !allowed, n != nil && podrules.NodeReady(n):
		return false
	case n == nil:
		next.fail("does not exist", "fix or remove the pod's nodeName", "")
	default:
		next.unreadyNode(n)
	}
	return true
}

// unready explains a pod whose containers show no cause.
func (v visit) unready(pod *corev1.Pod, ready corev1.PodCondition) {
	cause := "not ready on " + pod.Spec.NodeName
	describe := v.kubectl("describe")
	var last corev1.Event
	var probe *corev1.Event
	if !v.Live || v.Now.Sub(pod.CreationTimestamp.Time) >= quickStart {
		last = ptr.Deref(v.lastEvent(pod), last)
		probe = v.lastEvent(pod, "Unhealthy")
	}
	switch {
	case pod.Status.Reason != "":
		v.fail(whyapi.Joined(pod.Status.Reason, pod.Status.Message), "remove the requirement that the node cannot meet from the pod's spec", describe)
	case ready.Reason == "NodeNotReady":
		v.fail("the agent has not reported the pod's status since node "+pod.Spec.NodeName+" was lost",
			"start the node; if the node is ready, look for a webhook that rejects the pod's status updates", "holt status")
	case ready.Reason == "ReadinessGatesNotReady":
		v.warn(whyapi.Joined(cause, ready.Message), "start the controller that sets the condition, or remove readinessGates", describe)
	case last.Type == corev1.EventTypeWarning && setupAdvice[last.Reason] != nil:
		v.fail(whyapi.Joined(last.Reason, last.Message), v.adviceForPodSetup(pod, &last), describe)
	case probe != nil:
		v.add(errorIf(v.Now.Sub(ready.LastTransitionTime.Time) > slowStart), whyapi.Joined(cause, probe.Message),
			"fix the probe's port and path, or check the logs to see why the program is not responding", logsOfAll(pod))
	case pod.Status.Phase == corev1.PodPending && slices.ContainsFunc(pod.Status.InitContainerStatuses, runsUnready):
		v.warn(whyapi.Joined(cause, "an init container is still running"), "check its logs to see what it is waiting for", logsOfAll(pod))
	default:
		v.wait(whyapi.Joined(cause, cmp.Or(last.Message, ready.Message)), "wait for the pod to start", describe)
	}
}

func runsUnready(s corev1.ContainerStatus) bool { return s.State.Running != nil && !s.Ready }

func logsOfAll(pod *corev1.Pod) string {
	return fmt.Sprintf("kubectl logs %s --all-containers --ignore-errors -n %s", pod.Name, pod.Namespace)
}
