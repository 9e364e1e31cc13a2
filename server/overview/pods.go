package overview

import (
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
)

// cause is why a pod or a workload is not as desired.
type cause struct {
	reason, command string
	// stuck says that waiting will probably not help.
	stuck bool
}

func (c cause) severity() Severity {
	if c.stuck {
		return Error
	}
	return Warning
}

func podCondition(pod *corev1.Pod, t corev1.PodConditionType) corev1.PodCondition {
	for _, c := range pod.Status.Conditions {
		if c.Type == t {
			return c
		}
	}
	return corev1.PodCondition{}
}

// checkPods reports the unready pods that belong to no workload. For each workload it returns one pod's cause.
func checkPods(r *Report, v fsm.View) map[types.UID]cause {
	causes := map[types.UID]cause{}
	for pod := range list[*corev1.Pod](v, "pods") {
		ready := podCondition(pod, corev1.PodReady).Status == corev1.ConditionTrue
		if !podrules.HasEnded(pod) {
			r.Pods.add(ready)
		}
		if ready || pod.Status.Phase == corev1.PodSucceeded {
			continue
		}
		switch owner := workloadOf(v, pod); {
		case owner == "":
			c := podCause(pod)
			r.add(c.severity(), pod.Namespace, "pod/"+pod.Name, c.reason, c.command)
		case !podrules.HasEnded(pod) && !causes[owner].stuck:
			causes[owner] = podCause(pod)
		}
	}
	return causes
}

// workloadOf returns the UID of the built-in workload that controls the pod, or "".
func workloadOf(v fsm.View, pod *corev1.Pod) types.UID {
	ref := metav1.GetControllerOfNoCopy(pod)
	if ref == nil || !slices.Contains([]string{"apps/v1", "batch/v1"}, ref.APIVersion) && ref.Kind != "ReplicationController" {
		return ""
	}
	if set := get[*appsv1.ReplicaSet](v, "replicasets.apps", pod.Namespace, ref.Name); set != nil && set.UID == ref.UID {
		if deployment := controllerOfKind(set, "Deployment"); deployment != nil {
			return deployment.UID
		}
	}
	return ref.UID
}

func controllerOfKind(obj metav1.Object, kind string) *metav1.OwnerReference {
	if ref := metav1.GetControllerOfNoCopy(obj); ref != nil && ref.Kind == kind {
		return ref
	}
	return nil
}

func podCause(pod *corev1.Pod) cause {
	describe := "kubectl describe pod/" + pod.Name
	if podrules.HasEnded(pod) {
		return cause{joined("has failed", pod.Status.Message), describe, false}
	}
	if pod.Spec.NodeName == "" {
		c := podCondition(pod, corev1.PodScheduled)
		return cause{joined("no node", c.Message), "holt why pod/" + pod.Name, c.Reason == corev1.PodReasonUnschedulable}
	}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		waiting, last := s.State.Waiting, s.LastTerminationState.Terminated
		// A node writes the status, so only a name from the specification may go into a command.
		named := slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool { return c.Name == s.Name })
		switch {
		case waiting == nil || waiting.Reason == "PodInitializing":
		case waiting.Reason == "CrashLoopBackOff" && last != nil && named:
			return cause{joined(fmt.Sprintf("container %s keeps ending with code %d", s.Name, last.ExitCode), last.Reason),
				fmt.Sprintf("kubectl logs %s -c %s --previous", pod.Name, s.Name), true}
		default:
			return cause{joined(waiting.Reason, waiting.Message), describe, waiting.Reason != "ContainerCreating"}
		}
	}
	return cause{joined("not ready on "+pod.Spec.NodeName, podCondition(pod, corev1.PodReady).Message), describe, false}
}
