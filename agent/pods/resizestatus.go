package pods

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/podrules"
)

// withResources adds the allocated resources and the conditions of a resize to a pod's status.
//
// Clients take a resize for complete when observedGeneration has caught up and neither condition is set. The pod may be newer
// than the one that the worker's last step saw, so observedGeneration stays behind until the node has decided on the resize.
func (s *starter) withResources(pod *corev1.Pod, out corev1.PodStatus) corev1.PodStatus {
	rec := s.state.rec
	if rec.Allocated == nil {
		return out
	}
	allocated := pod
	wantsResize := !rec.Allocated.Matches(pod)
	if wantsResize {
		allocated = rec.Allocated.ApplyTo(pod)
	}
	out.AllocatedResources = podrules.Requests(allocated)
	out.Resources = s.podLevelStatus(allocated)
	addAllocation(out.InitContainerStatuses, allocated.Spec.InitContainers)
	addAllocation(out.ContainerStatuses, allocated.Spec.Containers)
	if rec.Stage != syncing {
		return out
	}

	pending := s.progress.pending
	switch {
	case !wantsResize:
	case pending != nil && pending.ObservedGeneration == pod.Generation:
		out.Conditions = append(out.Conditions, *pending)
	default:
		out.ObservedGeneration = pod.Status.ObservedGeneration
		// The condition's transition time is the pod's place in the queue, which must survive a restart of the agent.
		isPending := func(c corev1.PodCondition) bool { return c.Type == corev1.PodResizePending }
		if i := slices.IndexFunc(pod.Status.Conditions, isPending); i >= 0 {
			out.Conditions = append(out.Conditions, pod.Status.Conditions[i])
		}
	}
	if s.resizeInProgress(allocated) {
		out.Conditions = append(out.Conditions, s.progress.condition(pod))
	}
	return out
}

// addAllocation reports what the containers have been allocated. One that is not running gets exactly that at its next start.
func addAllocation(statuses []corev1.ContainerStatus, allocated []corev1.Container) {
	for i := range statuses {
		s := &statuses[i]
		if s.Resources == nil {
			continue
		}
		s.AllocatedResources = allocated[i].Resources.Requests.DeepCopy()
		if s.State.Running == nil {
			s.Resources = allocated[i].Resources.DeepCopy()
		}
	}
}

// podLevelStatus returns the pod's status.resources, or nil if it has neither requests nor limits. The limits are those that the
// pod's cgroup has at the moment.
func (s *starter) podLevelStatus(allocated *corev1.Pod) *corev1.ResourceRequirements {
	out := &corev1.ResourceRequirements{Requests: podrules.Requests(allocated), Limits: corev1.ResourceList{}}
	if allocated.Spec.Resources != nil {
		maps.Copy(out.Limits, allocated.Spec.Resources.Limits.DeepCopy())
	}
	if group := s.state.rec.Resources; group != nil && s.state.rec.Sandbox {
		milliCPU, bytes := oci.PodLimits(group, s.box.memoryHeadroom())
		setLimit(out.Limits, corev1.ResourceCPU, resource.NewMilliQuantity(milliCPU, resource.DecimalSI))
		setLimit(out.Limits, corev1.ResourceMemory, resource.NewQuantity(bytes, resource.BinarySI))
	}
	if len(out.Requests) == 0 && len(out.Limits) == 0 {
		return nil
	}
	return out
}

func setLimit(limits corev1.ResourceList, name corev1.ResourceName, limit *resource.Quantity) {
	if limit.IsZero() {
		delete(limits, name)
		return
	}
	limits[name] = *limit
}

// condition returns PodResizeInProgress, with the errors of the updates that have failed.
func (p *resizeProgress) condition(pod *corev1.Pod) corev1.PodCondition {
	out := corev1.PodCondition{Type: corev1.PodResizeInProgress, Status: corev1.ConditionTrue,
		ObservedGeneration: cmp.Or(p.generation, pod.Generation)}
	var messages []string
	for _, name := range slices.Sorted(maps.Keys(p.failures)) {
		messages = append(messages, p.failures[name].message)
	}
	if len(messages) > 0 {
		out.Reason = corev1.PodReasonError
		out.Message = strings.Join(messages, "; ")
	}
	return out
}
