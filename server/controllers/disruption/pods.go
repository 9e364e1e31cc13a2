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

// marked makes a pod dirty that somebody said to be about to disrupt.
func marked(_ fsm.View, o *fsm.Object) []fsm.Key {
	if target(o.Value.(*corev1.Pod)) == nil {
		return nil
	}
	return []fsm.Key{o.Key}
}

// target is the condition by which a pod that runs on is said to be disrupted. The node's own word stands for as long
// as it likes.
func target(pod *corev1.Pod) *corev1.PodCondition {
	c := podutil.Condition(pod, corev1.DisruptionTarget)
	if c == nil || c.Status != corev1.ConditionTrue || c.Reason == corev1.PodReasonTerminationByKubelet || !podutil.Active(pod) {
		return nil
	}
	return c
}

// unmark takes the condition back when the pod has outlived it.
func unmark(p *controllers.Plan, pod *corev1.Pod, now time.Time) {
	c := target(pod)
	if c == nil {
		return
	}
	if due := c.LastTransitionTime.Add(pdb.Patience); now.Before(due) {
		p.At(due)
		return
	}
	next := pod.DeepCopy()
	podutil.SetCondition(next, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionFalse,
		ObservedGeneration: pod.Generation, LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))})
	p.UpdateStatus(pods, next)
}
