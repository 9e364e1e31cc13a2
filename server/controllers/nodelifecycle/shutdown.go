package nodelifecycle

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/failover"
)

// isShuttingDown also requires the node's taint, without which the scheduler could put a replacement on the same node.
func isShuttingDown(node *corev1.Node) bool {
	isNotReadyTaint := func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeNotReady }
	return podrules.NodeIsShuttingDown(node) && slices.ContainsFunc(node.Spec.Taints, isNotReadyTaint)
}

// planShutdown tells the agent of a node that is shutting down whether to keep a pod, and removes that decision afterwards.
func planShutdown(v fsm.View, p *controllers.Plan, pod *corev1.Pod, node *corev1.Node) {
	_, isDecided := pod.Annotations[podrules.ShutdownAnnotation]
	needsDecision := isShuttingDown(node) && metav1.GetControllerOfNoCopy(pod) != nil
	if isDecided == needsDecision {
		return
	}
	next := pod.DeepCopy()
	switch {
	case !needsDecision:
		delete(next.Annotations, podrules.ShutdownAnnotation)
	case failover.LeavesAtShutdown(v, pod):
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, podrules.ShutdownAnnotation, podrules.TerminateAtShutdown)
	default:
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, podrules.ShutdownAnnotation, podrules.StayAtShutdown)
	}
	p.Update("pods", next)
}
