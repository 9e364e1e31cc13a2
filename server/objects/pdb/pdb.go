package pdb

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// Resource is where budgets are stored.
const Resource = "poddisruptionbudgets.policy"

// EvictionTimeout is how long an evicted pod may take to start terminating before it counts as healthy again.
const EvictionTimeout = 2 * time.Minute

// Selector returns the budget's selector. An empty selector matches all pods, and a missing or invalid one matches no pod.
func Selector(b *policyv1.PodDisruptionBudget) labels.Selector {
	sel, err := metav1.LabelSelectorAsSelector(b.Spec.Selector)
	if err != nil {
		return labels.Nothing()
	}
	return sel
}

// Of returns the budgets of the pod.
func Of(v fsm.View, pod *corev1.Pod) []*fsm.Object {
	var out []*fsm.Object
	for o := range v.List(Resource, pod.Namespace) {
		if Selector(o.Value.(*policyv1.PodDisruptionBudget)).Matches(labels.Set(pod.Labels)) {
			out = append(out, o)
		}
	}
	return out
}

// Guarded reports whether budgets protect the pod. They do not protect a pending, finished or terminating pod.
func Guarded(pod *corev1.Pod) bool {
	return podutil.Active(pod) && pod.Status.Phase != corev1.PodPending
}

// Costs reports whether evicting the pod takes a disruption from b, which selects the pod.
func Costs(b *policyv1.PodDisruptionBudget, pod *corev1.Pod, now time.Time) bool {
	_, paid := Paid(b, pod, now)
	return Guarded(pod) && !free(b, pod) && !paid
}

// free reports whether the pod is unready, and either the policy or the number of healthy pods lets unready pods go.
func free(b *policyv1.PodDisruptionBudget, pod *corev1.Pod) bool {
	if podutil.Ready(pod) {
		return false
	}
	if p := b.Spec.UnhealthyPodEvictionPolicy; p != nil && *p == policyv1.AlwaysAllow {
		return true
	}
	return b.Status.CurrentHealthy >= b.Status.DesiredHealthy && b.Status.DesiredHealthy > 0
}

// Paid reports whether the budget has an unexpired entry for the eviction of this pod, and returns the time of that entry.
// An entry for an earlier pod with the same name does not count.
func Paid(b *policyv1.PodDisruptionBudget, pod *corev1.Pod, now time.Time) (at time.Time, ok bool) {
	noted, ok := b.Status.DisruptedPods[pod.Name]
	return noted.Time, ok && now.Before(noted.Add(EvictionTimeout)) && !noted.Time.Before(pod.CreationTimestamp.Time)
}

// Settle updates the DisruptionAllowed condition to match the counts in the status.
func Settle(b *policyv1.PodDisruptionBudget, now time.Time) {
	c := metav1.Condition{Type: policyv1.DisruptionAllowedCondition, Status: metav1.ConditionFalse,
		Reason: policyv1.InsufficientPodsReason}
	if b.Status.DisruptionsAllowed > 0 {
		c.Status = metav1.ConditionTrue
		c.Reason = policyv1.SufficientPodsReason
	}
	SetCondition(b, c, now)
}

// SetCondition sets the condition at now. Its time changes only with its status.
func SetCondition(b *policyv1.PodDisruptionBudget, c metav1.Condition, now time.Time) {
	c.ObservedGeneration = b.Status.ObservedGeneration
	c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	meta.SetStatusCondition(&b.Status.Conditions, c)
}
