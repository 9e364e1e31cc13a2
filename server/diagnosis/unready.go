package diagnosis

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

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
		v.fail(holtapi.Joined(pod.Status.Reason, pod.Status.Message), "remove the requirement that the node cannot meet from the pod's spec", describe)
	case ready.Reason == "NodeNotReady":
		v.fail("the agent has not reported the pod's status since node "+pod.Spec.NodeName+" was lost",
			"start the node; if the node is ready, look for a webhook that rejects the pod's status updates", "holt status")
	case ready.Reason == corev1.PodReasonTerminationByKubelet:
		v.wait(holtapi.Joined("node "+pod.Spec.NodeName+" is stopping it", ready.Message), "wait for the pod to stop", describe)
	case ready.Reason == "ReadinessGatesNotReady":
		v.warn(holtapi.Joined(cause, ready.Message), "start the controller that sets the condition, or remove readinessGates", describe)
	case last.Type == corev1.EventTypeWarning && setupAdvice[last.Reason] != nil:
		v.addFinding(holtapi.Finding{Severity: holtapi.SeverityError, Cause: holtapi.Joined(last.Reason, last.Message),
			Next: v.adviceForPodSetup(pod, &last), Command: describe, OfSetup: true})
	case apps.PodStatusOf(v.View, pod, v.Now).State == apps.Ending:
		v.partlyFinished(pod, ready)
	case probe != nil:
		result, output := splitEvent(probe.Reason, probe.Message)
		v.notReadyYet(pod, ready, holtapi.Finding{Cause: holtapi.Joined(cause, result), Output: output, Next: adviceFor(probeAdvice, probe.Message)})
	case pod.Status.Phase == corev1.PodPending && slices.ContainsFunc(pod.Status.InitContainerStatuses, runsUnready):
		v.notReadyYet(pod, ready, holtapi.Finding{Cause: holtapi.Joined(cause, "the init container "+firstRunning(pod)+" is still running"),
			Next: "check its logs to see what it is waiting for"})
	default:
		message, output := splitEvent(last.Reason, last.Message)
		v.addFinding(holtapi.Finding{Severity: holtapi.SeverityWarning, Cause: holtapi.Joined(cause, cmp.Or(message, ready.Message)), Output: output,
			Next: "wait for the pod to start", Command: describe, ResolvesItself: true})
	}
}

// notReadyYet completes and adds a finding about a container that runs but is not ready. That is normal at first, then a
// warning, and finally an error.
func (v visit) notReadyYet(pod *corev1.Pod, ready corev1.PodCondition, f holtapi.Finding) {
	unreadyFor := v.Now.Sub(ready.LastTransitionTime.Time)
	runningFor := min(unreadyFor, v.Now.Sub(lastStart(pod))) // pulling the image does not count
	f.Severity = errorIf(unreadyFor > slowStart)
	f.Unexplained = f.Cause
	f.Command = logsOfAll(pod)
	if name := firstRunning(pod); name != "" && pod.Namespace == v.d.Namespace {
		f.Log = &holtapi.LogExcerpt{Pod: pod.Name, Container: name}
	}
	if f.Severity != holtapi.SeverityError && runningFor < startGrace(pod) && !apps.PodStatusOf(v.View, pod, v.Now).Faulty {
		f.Next = "wait for the pod to start; if this persists, " + f.Next
		f.ResolvesItself = true
	}
	v.addFinding(f)
}

// flapping reports a pod that keeps becoming unready, even if it is ready right now.
func (v visit) flapping(pod *corev1.Pod) {
	const minLapses = 3
	lapses := v.Observed.Lapses(pod, v.Now)
	if !isRecurring(lapses, minLapses, v.Now) {
		return
	}
	probe := ptr.Deref(v.lastEvent(pod, "Unhealthy"), corev1.Event{})
	cause := fmt.Sprintf("keeps becoming unready (%d times in the last %s)", len(lapses), duration.HumanDuration(v.Now.Sub(lapses[0])))
	result, output := splitEvent(probe.Reason, probe.Message)
	f := holtapi.Finding{Severity: holtapi.SeverityError, Cause: holtapi.Joined(cause, result), Output: output, Since: lapses[0], Command: logsOfAll(pod),
		Next: "check the logs to see why the probe fails at times; if the program is only slow, raise the probe's timeoutSeconds or failureThreshold"}
	if pod.Namespace == v.d.Namespace {
		f.Log = &holtapi.LogExcerpt{Pod: pod.Name, Container: mainContainer(pod)}
	}
	v.addFinding(f)
}

// startGrace returns how long a pod may be unready during a normal start.
func startGrace(pod *corev1.Pod) time.Duration {
	var seconds int64
	for c := range podrules.ContainersAndSidecars(&pod.Spec) {
		if p := c.StartupProbe; p != nil {
			seconds = max(seconds, int64(p.InitialDelaySeconds)+int64(p.PeriodSeconds)*int64(p.FailureThreshold))
		}
		if p := c.ReadinessProbe; p != nil {
			seconds = max(seconds, int64(p.InitialDelaySeconds))
		}
	}
	return normalStart + time.Duration(min(seconds, math.MaxInt32))*time.Second
}

// partlyFinished explains a pod that is meant to finish, and has both finished and running containers.
func (v visit) partlyFinished(pod *corev1.Pod, ready corev1.PodCondition) {
	var finished, running string
	for _, c := range pod.Spec.Containers {
		isFinished := func(s corev1.ContainerStatus) bool { return s.Name == c.Name && s.State.Terminated != nil }
		if slices.ContainsFunc(pod.Status.ContainerStatuses, isFinished) {
			finished = c.Name
		} else {
			running = c.Name
		}
	}
	if running == "" || v.Now.Sub(ready.LastTransitionTime.Time) < normalStart {
		v.wait("is finishing", "wait for its other containers", v.kubectl("describe"))
		return
	}
	v.warn(fmt.Sprintf("container %s has finished, but container %s keeps running, so the pod does not complete", finished, running),
		"if "+running+" is a sidecar, move it to initContainers with restartPolicy: Always, so that it stops with the others", v.kubectl("describe"))
}

// firstRunning returns the name of the first container that runs but is not ready.
func firstRunning(pod *corev1.Pod) string {
	for c, s := range containers(pod) {
		if runsUnready(*s) {
			return c.Name
		}
	}
	return ""
}

func runsUnready(s corev1.ContainerStatus) bool { return s.State.Running != nil && !s.Ready }

func logsOfAll(pod *corev1.Pod) string {
	return fmt.Sprintf("kubectl logs %s --all-containers --ignore-errors -n %s", pod.Name, pod.Namespace)
}
