package pdb

import (
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxPending bounds how many evictions may wait for the controller to see them.
const maxPending = 2000

// busySeconds is the Retry-After for a budget whose spec the controller has not processed yet.
const busySeconds = 10

// Allowed returns how many more times Spend would succeed.
func Allowed(b *policyv1.PodDisruptionBudget) int32 {
	if b.Status.ObservedGeneration < b.Generation {
		return 0
	}
	return max(0, min(b.Status.DisruptionsAllowed, int32(maxPending+1-len(b.Status.DisruptedPods))))
}

// Spend takes one disruption from b for the pod. The error is the API's own: 429 if none is left.
func Spend(b *policyv1.PodDisruptionBudget, pod *corev1.Pod, now time.Time) error {
	s := &b.Status
	switch {
	case s.ObservedGeneration < b.Generation:
		return Busy(b.Name)
	case s.DisruptionsAllowed < 0:
		return forbidden(b.Name, "pdb disruptions allowed is negative", "pdb disruptions allowed is negative")
	case len(s.DisruptedPods) > maxPending:
		return forbidden(b.Name, "DisruptedPods map too big - too many evictions not confirmed by PDB controller",
			"too many pending evictions not confirmed by PDB controller")
	case s.DisruptionsAllowed == 0:
		return tooManyRequests(0, why(b))
	}
	s.DisruptionsAllowed--
	if s.DisruptionsAllowed == 0 {
		Settle(b, now)
	}
	if s.DisruptedPods == nil {
		s.DisruptedPods = map[string]metav1.Time{}
	}
	if now.Before(pod.CreationTimestamp.Time) { // an earlier leader's clock was ahead, and Paid would ignore the entry
		now = pod.CreationTimestamp.Time
	}
	s.DisruptedPods[pod.Name] = metav1.NewTime(now.Truncate(time.Second))
	return nil
}

// Busy returns the error that rejects an eviction because the budget is about to change.
func Busy(name string) error {
	return tooManyRequests(busySeconds, fmt.Sprintf("The disruption budget %s is still being processed by the server.", name))
}

func tooManyRequests(retrySeconds int, cause string) error {
	err := apierrors.NewTooManyRequests("Cannot evict pod as it would violate the pod's disruption budget.", retrySeconds)
	err.ErrStatus.Details.Causes = append(err.ErrStatus.Details.Causes,
		metav1.StatusCause{Type: policyv1.DisruptionBudgetCause, Message: cause})
	return err
}

func forbidden(name, reason, cause string) error {
	err := apierrors.NewForbidden(policyv1.Resource("poddisruptionbudget"), name, errors.New(reason))
	err.ErrStatus.Details.Causes = append(err.ErrStatus.Details.Causes, metav1.StatusCause{Type: policyv1.DisruptionBudgetCause,
		Message: fmt.Sprintf("The disruption budget %s does not allow evicting pods currently: %s", name, cause)})
	return err
}

// why explains why a budget allows no disruptions.
func why(b *policyv1.PodDisruptionBudget) string {
	c := meta.FindStatusCondition(b.Status.Conditions, policyv1.DisruptionAllowedCondition)
	hasMessage := c != nil && c.Status == metav1.ConditionFalse && c.Message != ""
	switch {
	case hasMessage && c.Reason == policyv1.SyncFailedReason:
		return fmt.Sprintf("The disruption budget %s does not allow evicting pods currently because it failed sync: %s", b.Name, c.Message)
	case b.Status.CurrentHealthy <= b.Status.DesiredHealthy:
		return fmt.Sprintf("The disruption budget %s needs %d healthy pods and has %d currently", b.Name, b.Status.DesiredHealthy, b.Status.CurrentHealthy)
	case hasMessage:
		return fmt.Sprintf("The disruption budget %s does not allow evicting pods currently (%s): %s", b.Name, c.Reason, c.Message)
	}
	return fmt.Sprintf("The disruption budget %s does not allow evicting pods currently", b.Name)
}
