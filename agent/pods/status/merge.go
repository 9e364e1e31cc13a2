package status

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// Merge applies the node's view to the status that the API has. Conditions of other writers stay, and a condition whose
// status has not changed keeps its transition time. If the API already has a final phase, such as after an eviction, that
// phase and its reason stay.
func Merge(have, want corev1.PodStatus, now time.Time) corev1.PodStatus {
	out := *have.DeepCopy()
	if !podrules.IsTerminal(have.Phase) {
		out.Phase = want.Phase
		out.Reason = want.Reason
		out.Message = want.Message
	}
	out.ObservedGeneration = want.ObservedGeneration
	out.HostIP = want.HostIP
	out.HostIPs = want.HostIPs
	out.PodIP = want.PodIP
	out.PodIPs = want.PodIPs
	if have.StartTime == nil {
		out.StartTime = want.StartTime
	}
	out.AllocatedResources = want.AllocatedResources
	out.Resources = want.Resources
	out.InitContainerStatuses = want.InitContainerStatuses
	out.ContainerStatuses = want.ContainerStatuses
	out.EphemeralContainerStatuses = want.EphemeralContainerStatuses
	for _, kind := range []corev1.PodConditionType{corev1.PodResizePending, corev1.PodResizeInProgress, corev1.AllContainersRestarting} {
		if find(want.Conditions, kind).Type == "" { // the node owns this condition, and it no longer applies
			out.Conditions = slices.DeleteFunc(out.Conditions, func(c corev1.PodCondition) bool { return c.Type == kind })
		}
	}
	for _, c := range want.Conditions {
		old := find(have.Conditions, c.Type)
		c.LastProbeTime = old.LastProbeTime
		c.LastTransitionTime = old.LastTransitionTime
		if old.Status != c.Status || old.LastTransitionTime.IsZero() {
			c.LastTransitionTime = Time(now)
		}
		put(&out.Conditions, c)
	}
	return out
}

// find returns the condition of that type, or an empty one.
func find(list []corev1.PodCondition, kind corev1.PodConditionType) corev1.PodCondition {
	for _, c := range list {
		if c.Type == kind {
			return c
		}
	}
	return corev1.PodCondition{}
}

func put(list *[]corev1.PodCondition, c corev1.PodCondition) {
	for i := range *list {
		if (*list)[i].Type == c.Type {
			(*list)[i] = c
			return
		}
	}
	*list = append(*list, c)
}
