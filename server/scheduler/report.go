package scheduler

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules/podutil"
)

const gatedMessage = "Scheduling is blocked due to non-empty scheduling gates"

// reportUnschedulable tells the user why the pod is pending. It writes only if the message or the nominated node has changed.
func (r *round) reportUnschedulable(pod *corev1.Pod, message, nominated string) {
	if reported(pod, corev1.PodReasonUnschedulable, message) && pod.Status.NominatedNodeName == nominated {
		return
	}
	next := r.unscheduled(pod, corev1.PodReasonUnschedulable, message)
	next.Status.NominatedNodeName = nominated
	r.plan.UpdateStatus("pods", next)
	r.plan.Report("pods", pod, corev1.EventTypeWarning, "FailedScheduling", message)
}

// reportGated says once that the pod waits for its gates.
func (r *round) reportGated(pod *corev1.Pod) {
	if !reported(pod, corev1.PodReasonSchedulingGated, gatedMessage) {
		r.plan.UpdateStatus("pods", r.unscheduled(pod, corev1.PodReasonSchedulingGated, gatedMessage))
	}
}

func reported(pod *corev1.Pod, reason, message string) bool {
	c := podutil.Condition(pod, corev1.PodScheduled)
	return c != nil && c.Status == corev1.ConditionFalse && c.Reason == reason && c.Message == message
}

// unscheduled returns a copy of the pod whose PodScheduled condition is false.
func (r *round) unscheduled(pod *corev1.Pod, reason, message string) *corev1.Pod {
	next := pod.DeepCopy()
	setCondition(next, corev1.PodCondition{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: reason,
		Message: message, ObservedGeneration: pod.Generation}, r.now)
	return next
}

func setCondition(pod *corev1.Pod, c corev1.PodCondition, now time.Time) {
	c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	have := podutil.Condition(pod, c.Type)
	if have == nil {
		pod.Status.Conditions = append(pod.Status.Conditions, c)
		return
	}
	if have.Status == c.Status {
		c.LastTransitionTime = have.LastTransitionTime
	}
	*have = c
}

func joinSentences(a, b string) string {
	if b == "" {
		return a
	}
	return a + " " + b
}
