package disruption

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/pdb"
)

// markedPod marks a pod as dirty if it has a DisruptionTarget condition that may become stale.
func markedPod(_ fsm.View, o *fsm.Object) []fsm.Key {
	if disruptionTarget(o.Value.(*corev1.Pod)) == nil {
		return nil
	}
	return []fsm.Key{o.Key}
}

// disruptionTarget returns the DisruptionTarget condition of an active pod, if it is true. It ignores a condition set by
// the kubelet, because that one never expires.
func disruptionTarget(pod *corev1.Pod) *corev1.PodCondition {
	c := podutil.Condition(pod, corev1.DisruptionTarget)
	if c == nil || c.Status != corev1.ConditionTrue || c.Reason == corev1.PodReasonTerminationByKubelet || !podutil.Active(pod) {
		return nil
	}
	return c
}

// resetStaleCondition sets the DisruptionTarget condition to false if the pod is still active when the condition expires.
func resetStaleCondition(p *controllers.Plan, pod *corev1.Pod, now time.Time) {
	c := disruptionTarget(pod)
	if c == nil {
		return
	}
	if due := c.LastTransitionTime.Add(pdb.EvictionTimeout); now.Before(due) {
		p.At(due)
		return
	}
	next := pod.DeepCopy()
	podutil.SetCondition(next, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionFalse,
		ObservedGeneration: pod.Generation, LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))})
	p.UpdateStatus(pods, next)
}
