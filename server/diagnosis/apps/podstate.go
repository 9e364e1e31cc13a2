package apps

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// State sums up a pod.
type State string

// A Waiting pod has no node. The node of an Unknown pod is lost.
const (
	Ready    State = "ready"
	Starting State = "starting"
	Waiting  State = "waiting"
	Failing  State = "failing"
	Ending   State = "ending"
	Unknown  State = "unknown"
	Done     State = "done"
)

const (
	// SlowStart is how long a normal start may take.
	SlowStart = 5 * time.Minute
	// slack is how long a claim may take to be bound, and an agent to report.
	slack = 10 * time.Second
	// stableRun is how long a container must run for its exit not to count as a crash loop. The agent resets its backoff then.
	stableRun = 10 * time.Minute
	// slowLoopRun replaces stableRun for a container that has restarted slowLoopRestarts times.
	slowLoopRun      = time.Hour
	slowLoopRestarts = 3
	// singleRestartProof bounds how long a container that has restarted only once must run to count as recovered.
	singleRestartProof = 30 * time.Second
)

// PodStatus is the state of a pod.
type PodStatus struct {
	State State
	// Faulty is set unless the state is part of a pod's normal life cycle.
	Faulty bool
	// Serves is set if the pod takes traffic. A pod may do so between two crashes.
	Serves bool
	// Restoring is set if the pod would be late, were it not waiting for a claim that is being restored from a backup.
	Restoring bool
	// Recheck, unless zero, is when the status changes although the pod and its node do not.
	Recheck time.Time
}

// PodStatusOf returns the state of a pod. It reads only the pod's node from the view, and the claims of a pod that is late.
func PodStatusOf(v fsm.View, pod *corev1.Pod, now time.Time) PodStatus {
	node, found := v.Get(fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName})
	lost := found && fence.Lost(node.Value.(*corev1.Node))
	switch {
	case pod.DeletionTimestamp != nil:
		return PodStatus{State: Ending, Faulty: lost}
	case pod.Status.Phase == corev1.PodSucceeded, composepod.HasExited(pod):
		return PodStatus{State: Done}
	case pod.Status.Phase == corev1.PodFailed:
		return PodStatus{State: Failing, Faulty: true}
	case len(pod.Spec.SchedulingGates) > 0:
		return PodStatus{State: Waiting}
	case pod.Spec.NodeName == "":
		return excuseRestore(v, pod, unplaced(pod, now), now)
	case lost:
		return PodStatus{State: Unknown, Faulty: true}
	}
	return excuseRestore(v, pod, placed(pod, now), now)
}

// excuseRestore clears the fault of a pod that cannot start because a claim is being restored, which may take hours.
func excuseRestore(v fsm.View, pod *corev1.Pod, status PodStatus, now time.Time) PodStatus {
	if !status.Faulty || pod.Status.Phase != corev1.PodPending {
		return status
	}
	for _, name := range podrules.VolumeClaims(pod) {
		claim := volumeutil.Claim(v, pod.Namespace, name)
		if !volumebackup.IsRestoring(claim) {
			continue
		}
		if pod.Spec.NodeName != "" {
			return PodStatus{State: Starting, Restoring: true, Recheck: now.Add(slack)}
		}
		if claim.Annotations[volumebackup.WaitForNodesAnnotation] != "" {
			return PodStatus{State: Waiting, Restoring: true, Recheck: now.Add(slack)}
		}
	}
	return status
}

func unplaced(pod *corev1.Pod, now time.Time) PodStatus {
	timeout := SlowStart
	if c := podutil.Condition(pod, corev1.PodScheduled); c != nil && c.Reason == corev1.PodReasonUnschedulable && pod.Status.NominatedNodeName == "" {
		if !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil || v.Ephemeral != nil }) {
			return PodStatus{State: Waiting, Faulty: true}
		}
		timeout = slack
	}
	if due := pod.CreationTimestamp.Add(timeout); now.Before(due) {
		return PodStatus{State: Waiting, Recheck: due}
	}
	return PodStatus{State: Waiting, Faulty: true}
}

func placed(pod *corev1.Pod, now time.Time) PodStatus {
	failing := PodStatus{State: Failing, Faulty: true, Serves: podutil.Ready(pod)}
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for i := range statuses {
			s := &statuses[i]
			crashed := s.State.Terminated != nil && s.State.Terminated.ExitCode != 0
			if CannotStart(s) || crashed {
				return failing
			}
			if until := RecoversAt(s); now.Before(until) {
				failing.Recheck = until
				if proven := s.State.Running.StartedAt.Add(slack / 2); now.Before(proven) { // a moment of readiness does not end an outage
					failing.Serves = false
					failing.Recheck = proven
				}
				return failing
			}
		}
	}
	if failing.Serves {
		return PodStatus{State: Ready, Serves: true}
	}
	completed := func(s corev1.ContainerStatus) bool { return s.State.Terminated != nil }
	if pod.Spec.RestartPolicy != corev1.RestartPolicyAlways && slices.ContainsFunc(pod.Status.ContainerStatuses, completed) {
		return PodStatus{State: Ending} // the pod stays unready while its other containers finish
	}
	since := ptr.Deref(podutil.Condition(pod, corev1.PodReady), corev1.PodCondition{LastTransitionTime: pod.CreationTimestamp}).LastTransitionTime.Time
	if due := since.Add(SlowStart); now.Before(due) && pod.Status.Reason == "" && !hasStopped(pod, since) {
		return PodStatus{State: Starting, Recheck: due}
	}
	return failing
}

// hasStopped reports whether an unready pod is past its start: a container has exited, or ran long before the pod turned unready.
func hasStopped(pod *corev1.Pod, unreadySince time.Time) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		if s.State.Running != nil {
			return !s.Ready && unreadySince.Sub(s.State.Running.StartedAt.Time) > slack
		}
		return pod.Spec.RestartPolicy == corev1.RestartPolicyAlways && (s.State.Terminated != nil || s.LastTerminationState.Terminated != nil)
	})
}

// CannotStart reports whether the container waits because of a fault.
func CannotStart(s *corev1.ContainerStatus) bool {
	w := s.State.Waiting
	return w != nil && w.Reason != "PodInitializing" && w.Reason != "ContainerCreating" && w.Reason != podrules.ReasonNodeShutdown
}

// RecoversAt returns when a running container has clearly outlived its last short run. Until then it counts as crashing.
// The time is zero for other containers, and after an exit that the node has caused.
func RecoversAt(s *corev1.ContainerStatus) time.Time {
	last := s.LastTerminationState.Terminated
	if s.State.Running == nil || last == nil || podrules.StoppedByNode(last) {
		return time.Time{}
	}
	ran := last.FinishedAt.Sub(last.StartedAt.Time)
	if last.StartedAt.IsZero() { // it could not be started
		ran = 0
	}
	longestRun := stableRun
	if s.RestartCount >= slowLoopRestarts {
		longestRun = slowLoopRun
	}
	if ran >= longestRun {
		return time.Time{}
	}
	proof := 2*ran + slack
	if s.RestartCount <= 1 {
		proof = min(proof, singleRestartProof)
	}
	return s.State.Running.StartedAt.Add(proof)
}
