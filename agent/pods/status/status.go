package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules"
)

// Time converts t to the precision of the API: whole seconds, in UTC.
func Time(t time.Time) metav1.Time { return metav1.NewTime(t.UTC().Truncate(time.Second)) }

// Of computes the pod's status, except for the times of its conditions, which Merge fills in.
func Of(pod *corev1.Pod, f *Facts) corev1.PodStatus {
	out := corev1.PodStatus{
		ObservedGeneration: pod.Generation,
		Phase:              phase(pod, f),
		Reason:             f.Reason,
		Message:            f.Message,
		HostIP:             f.HostIP,
		PodIP:              f.PodIP,
	}
	if f.Final && f.Failure != nil {
		out.Reason = f.Failure.Reason
		out.Message = f.Failure.Message
	}
	for _, ip := range f.HostIPs() {
		out.HostIPs = append(out.HostIPs, corev1.HostIP{IP: ip})
	}
	for _, ip := range f.PodIPs() {
		out.PodIPs = append(out.PodIPs, corev1.PodIP{IP: ip})
	}
	if !f.StartTime.IsZero() {
		start := Time(f.StartTime)
		out.StartTime = &start
	}
	for i := range pod.Spec.InitContainers {
		out.InitContainerStatuses = append(out.InitContainerStatuses, container(pod, &pod.Spec.InitContainers[i], f, true))
	}
	for i := range pod.Spec.Containers {
		out.ContainerStatuses = append(out.ContainerStatuses, container(pod, &pod.Spec.Containers[i], f, false))
	}
	for i := range pod.Spec.EphemeralContainers {
		c := corev1.Container(pod.Spec.EphemeralContainers[i].EphemeralContainerCommon)
		one := container(pod, &c, f, false)
		// Ephemeral containers have no readiness or startup state.
		one.Ready = false
		one.Started = nil
		out.EphemeralContainerStatuses = append(out.EphemeralContainerStatuses, one)
	}
	out.Conditions = conditions(pod, f, &out)
	if f.Final && f.Failure != nil && len(f.Containers) == 0 { // no container was started, so the pod's reason says it all
		out.InitContainerStatuses = nil
		out.ContainerStatuses = nil
		out.EphemeralContainerStatuses = nil
	}
	return out
}

// phase follows the pod lifecycle in Kubernetes' documentation. A pod is Succeeded or Failed only once everything has
// stopped.
func phase(pod *corev1.Pod, f *Facts) corev1.PodPhase {
	if f.Final {
		if f.Failure != nil {
			return corev1.PodFailed
		}
		for i := range pod.Spec.Containers {
			if !f.Containers[pod.Spec.Containers[i].Name].Succeeded() {
				return corev1.PodFailed
			}
		}
		return corev1.PodSucceeded
	}
	if !f.Initialized(pod) {
		return corev1.PodPending
	}
	for i := range pod.Spec.Containers {
		c := f.Containers[pod.Spec.Containers[i].Name]
		if c == nil || (c.Started.IsZero() && c.Ended == nil && c.Last == nil) {
			return corev1.PodPending // never ran
		}
	}
	return corev1.PodRunning
}

func container(pod *corev1.Pod, c *corev1.Container, f *Facts, init bool) corev1.ContainerStatus {
	fact := f.Containers[c.Name]
	if fact == nil {
		fact = &Container{}
	}
	out := corev1.ContainerStatus{
		Name: c.Name, Image: c.Image, ImageID: fact.ImageID, RestartCount: int32(fact.Attempt - fact.Resumptions),
		Started: new(bool), User: fact.User.DeepCopy(),
	}
	if fact.Resources != nil {
		out.Resources = fact.Resources.DeepCopy()
		out.AllocatedResources = fact.Resources.Requests.DeepCopy()
	}
	last := fact.Last
	switch {
	case fact.InPostStart(c):
		out.State.Waiting = creating(pod)
	case fact.Running():
		out.State.Running = &corev1.ContainerStateRunning{StartedAt: Time(fact.Started)}
		*out.Started = fact.Up(c)
		out.Ready = fact.Serves(c) && (!init || podrules.IsSidecar(c))
	case fact.Waiting != nil && !f.Final:
		out.State.Waiting = fact.Waiting.DeepCopy()
		if fact.Ended != nil {
			last = fact.Ended
		}
	case fact.Ended != nil && !f.Final && (fact.Outdated || fact.Unhealthy) && Restarts(pod, c, init, fact):
		// The container is about to restart. Do not show it as terminated, because a client could take that for final.
		out.State.Waiting = creating(pod)
		last = fact.Ended
	case fact.Ended != nil:
		out.State.Terminated = fact.Ended.DeepCopy()
		out.Ready = init && fact.Ended.ExitCode == 0
	case f.Final && wasDue(pod, c, f, fact, init):
		out.State.Terminated = unknownEnd()
	default:
		out.State.Waiting = creating(pod)
	}
	if last != nil {
		out.LastTerminationState.Terminated = last.DeepCopy()
	}
	if fact.ID != "" && (fact.Ended != nil || fact.Running()) {
		out.ContainerID = fact.ContainerID(pod.UID)
	}
	return out
}

// unknownEnd returns the kubelet's terminated state for a container that was due to start when its pod terminated.
func unknownEnd() *corev1.ContainerStateTerminated {
	return &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "ContainerStatusUnknown",
		Message: "The container could not be located when the pod was terminated"}
}

// DefaultWaitingReason is the reason of a container that waits without an error. As in the kubelet, it is the same for all
// containers of a pod.
func DefaultWaitingReason(pod *corev1.Pod) string {
	if len(pod.Spec.InitContainers) > 0 {
		return "PodInitializing"
	}
	return "ContainerCreating"
}

func creating(pod *corev1.Pod) *corev1.ContainerStateWaiting {
	return &corev1.ContainerStateWaiting{Reason: DefaultWaitingReason(pod)}
}

// wasDue reports whether a container that is not running was expected to start next.
func wasDue(pod *corev1.Pod, c *corev1.Container, f *Facts, fact *Container, init bool) bool {
	if !init {
		return f.Initialized(pod)
	}
	return fact.Last != nil || pod.Spec.InitContainers[0].Name == c.Name
}

func conditions(pod *corev1.Pod, f *Facts, status *corev1.PodStatus) []corev1.PodCondition {
	cond := func(kind corev1.PodConditionType, ok bool, reason, message string) corev1.PodCondition {
		out := corev1.PodCondition{Type: kind, Status: corev1.ConditionTrue, ObservedGeneration: pod.Generation}
		if !ok {
			out.Status = corev1.ConditionFalse
			out.Reason = reason
			out.Message = message
		}
		return out
	}
	containersReady := cond(corev1.ContainersReady, false, "", "")
	containersReady.Reason, containersReady.Message = unready(pod, status)
	if containersReady.Reason == "" {
		containersReady = cond(corev1.ContainersReady, true, "", "")
	}
	ready := containersReady
	ready.Type = corev1.PodReady
	if missing := unmetGates(pod); missing != "" && ready.Status == corev1.ConditionTrue {
		ready = cond(corev1.PodReady, false, "ReadinessGatesNotReady", missing)
	}
	if f.Failure != nil && ready.Status == corev1.ConditionTrue {
		// The node is stopping a pod that is not being deleted. Nothing else would take it out of its Services while it drains.
		ready = cond(corev1.PodReady, false, corev1.PodReasonTerminationByKubelet, f.Failure.Message)
	}
	if f.isSuspending() {
		ready = cond(corev1.PodReady, false, podrules.ReasonNodeShutdown, "the "+podrules.ShuttingDownMessage)
	}
	var incomplete []corev1.ContainerStatus
	for i := range pod.Spec.InitContainers {
		if !f.InitDone(&pod.Spec.InitContainers[i]) {
			incomplete = append(incomplete, status.InitContainerStatuses[i])
		}
	}
	initialized := cond(corev1.PodInitialized, len(incomplete) == 0, "ContainersNotInitialized",
		names("containers with incomplete status", incomplete))
	if status.Phase == corev1.PodSucceeded {
		initialized.Reason = "PodCompleted"
	}
	all := []corev1.PodCondition{
		cond(corev1.PodReadyToStartContainers, f.SandboxReady, "", ""), initialized, ready, containersReady,
		cond(corev1.PodScheduled, true, "", ""),
	}
	if f.hasFinished(pod) {
		all = append(all, cond(composepod.PodFinishedCondition, true, "", ""))
	}
	if f.RestartAll && !f.Final {
		all = append(all, corev1.PodCondition{Type: corev1.AllContainersRestarting, Status: corev1.ConditionTrue,
			Reason: "RestartAllContainersStarted", Message: "container exited with restart policy rule", ObservedGeneration: pod.Generation})
	}
	if f.Final && f.Failure != nil && f.Failure.Disrupted {
		all = append(all, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
			Reason: corev1.PodReasonTerminationByKubelet, Message: f.Failure.Message, ObservedGeneration: pod.Generation})
	}
	return all
}

// unready returns why the containers are not ready, or empty strings if they are.
func unready(pod *corev1.Pod, status *corev1.PodStatus) (reason, message string) {
	switch {
	case status.Phase == corev1.PodSucceeded:
		return "PodCompleted", ""
	case status.Phase == corev1.PodFailed:
		return "PodFailed", ""
	}
	var waiting []corev1.ContainerStatus
	for i := range status.InitContainerStatuses {
		if podrules.IsSidecar(&pod.Spec.InitContainers[i]) {
			waiting = append(waiting, status.InitContainerStatuses[i])
		}
	}
	waiting = slices.DeleteFunc(append(waiting, status.ContainerStatuses...), func(c corev1.ContainerStatus) bool { return c.Ready })
	if len(waiting) == 0 {
		return "", ""
	}
	return "ContainersNotReady", names("containers with unready status", waiting)
}

func names(what string, list []corev1.ContainerStatus) string {
	var all []string
	for i := range list {
		all = append(all, list[i].Name)
	}
	return fmt.Sprintf("%s: [%s]", what, strings.Join(all, " "))
}

// unmetGates describes the readiness gates that are not true, or returns "".
func unmetGates(pod *corev1.Pod) string {
	var missing []string
	for _, gate := range pod.Spec.ReadinessGates {
		if find(pod.Status.Conditions, gate.ConditionType).Status != corev1.ConditionTrue {
			missing = append(missing, fmt.Sprintf("the status of pod readiness gate %q is not \"True\"", gate.ConditionType))
		}
	}
	return strings.Join(missing, ", ")
}
