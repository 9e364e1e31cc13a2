package diagnosis

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/holtapi"
)

// resizeErrorAdvice is for the message of the condition PodResizeInProgress, which has the kubelet's words.
var resizeErrorAdvice = []advice{
	{"below current usage", "set a memory limit above the usage, or make the program use less memory; the node keeps trying"},
	{"", "change the resources back, or recreate the pod with the new resources; the node keeps trying"},
}

// stuckResize reports an in-place resize that the node cannot complete. It is only a warning, because the pod keeps running.
// A survey leaves it out, as it does the resize of a volume.
func (v visit) stuckResize(pod *corev1.Pod) {
	if v.Survey {
		return
	}
	edit := v.kubectl("edit") + " --subresource=resize"
	for _, c := range pod.Status.Conditions {
		switch {
		case c.Status != corev1.ConditionTrue:
		case c.Type == corev1.PodResizeInProgress && c.Reason == corev1.PodReasonError:
			v.warn(holtapi.Joined("the resize is failing", c.Message), adviceFor(resizeErrorAdvice, c.Message), edit)
		case c.Type == corev1.PodResizePending && c.Reason == corev1.PodReasonInfeasible:
			v.warn(holtapi.Joined("the resize is infeasible on node "+pod.Spec.NodeName, c.Message),
				"lower the requests, or recreate the pod with the new resources so that it can go to another node", edit)
		case c.Type == corev1.PodResizePending:
			v.warn(holtapi.Joined("the resize is deferred until node "+pod.Spec.NodeName+" has room", c.Message),
				"lower the requests, or remove or shrink other pods on the node", edit)
		}
	}
}
