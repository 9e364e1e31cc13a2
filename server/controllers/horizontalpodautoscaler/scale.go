package horizontalpodautoscaler

import (
	"errors"
	"fmt"
	"slices"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/podmove"
)

// run decides on a size for the target, and plans the resize.
func (t *planner) run(to *target) {
	current := t.scale.Spec.Replicas
	minReplicas := ptr.Deref(t.hpa.Spec.MinReplicas, 1)
	maxReplicas := t.hpa.Spec.MaxReplicas
	t.next.CurrentReplicas = current
	scaledToZero := slices.ContainsFunc(t.next.Conditions, func(c autoscalingv2.HorizontalPodAutoscalerCondition) bool {
		return c.Type == autoscalingv2.ScaledToZero && c.Status == corev1.ConditionTrue
	})
	// The history also counts, because the write of the condition can fail after the resize.
	if n := len(t.history.resizes); current == 0 && n > 0 {
		last := t.history.resizes[n-1]
		if last.to == 0 && t.now.Sub(last.at) < time.Minute {
			scaledToZero = true
		}
	}
	if scaledToZero {
		t.setScaledToZero(current == 0)
	}
	switch {
	case current > 0 && isAsleep(to):
		t.next.DesiredReplicas = current
		t.next.CurrentMetrics = nil
		t.setCondition(autoscalingv2.ScalingActive, corev1.ConditionUnknown, "TargetAsleep", "scaling is paused while the target is asleep")
	case current == 0 && !scaledToZero: // a user has paused the target
		t.next.DesiredReplicas = 0
		t.next.CurrentMetrics = nil
		t.setCondition(autoscalingv2.ScalingActive, corev1.ConditionFalse, "ScalingDisabled",
			"scaling is disabled since the replica count of the target is zero")
	case current > maxReplicas:
		t.resize(to, maxReplicas, "Current number of replicas above Spec.MaxReplicas")
	case current < minReplicas:
		t.resize(to, minReplicas, "Current number of replicas below Spec.MinReplicas")
	default:
		t.scaleByMetrics(to)
	}
}

// isAsleep reports whether scaling is paused. A resize would wake a sleeping target, and one that is waking has no pod to measure.
func isAsleep(to *target) bool {
	phase := appsleep.StatusOf(to.object).Phase
	return phase == appsleep.Asleep || phase == appsleep.Waking
}

func (t *planner) setScaledToZero(zero bool) {
	if zero {
		t.setCondition(autoscalingv2.ScaledToZero, corev1.ConditionTrue, "ScaledToZero", "the HPA controller scaled the workload to zero")
		return
	}
	t.setCondition(autoscalingv2.ScaledToZero, corev1.ConditionFalse, "NotScaledToZero", "the HPA controller did not scale the workload to zero")
}

// scaleByMetrics resizes the target to the size that the metrics ask for.
func (t *planner) scaleByMetrics(to *target) {
	proposed, metric, err := t.propose()
	// Scaling goes on after an error if the other metrics still allow a decision. If they do not, metric is empty.
	if err != nil {
		t.plan.Record(resource, t.hpa, corev1.EventTypeWarning, "FailedComputeMetricsReplicas", err.Error())
	}
	if metric == "" || t.history.round.pending {
		return
	}
	current := t.scale.Spec.Replicas
	reason := "All metrics below target"
	if proposed > current {
		reason = metric + " above target"
	}
	desired := t.applyLimits(t.stabilize(proposed))
	if desired != current {
		t.resize(to, desired, reason)
	} else {
		t.next.DesiredReplicas = current
	}
}

// resize plans the target's new size. If the update cannot be built, it reports that in the AbleToScale condition instead.
func (t *planner) resize(to *target, replicas int32, reason string) {
	obj, err := to.resized(t.scale, replicas)
	if err != nil {
		t.setCondition(autoscalingv2.AbleToScale, corev1.ConditionFalse, "FailedUpdateScale",
			"the HPA controller was unable to update the target scale: %v", err)
		return
	}
	t.plan.Update(to.kind.StoredAs(), obj)
	t.plan.Report(resource, t.hpa, corev1.EventTypeNormal, "SuccessfulRescale", fmt.Sprintf("New size: %d; reason: %s", replicas, reason))
	t.setCondition(autoscalingv2.AbleToScale, corev1.ConditionTrue, "SucceededRescale",
		"the HPA controller was able to update the target scale to %d", replicas)
	t.setScaledToZero(replicas == 0)
	t.history.resized(t.scale.Spec.Replicas, replicas, t.now)
	t.next.DesiredReplicas = replicas
	t.next.LastScaleTime = t.timestamp()
}

// propose returns the highest number of replicas that any metric asks for, and the name of that metric. The name is empty
// if no decision can be made. If a metric cannot be read, propose returns its error, and the other metrics may scale the
// target up but not down.
func (t *planner) propose() (replicas int32, metric string, err error) {
	if err := t.selectPods(); err != nil {
		t.setCondition(autoscalingv2.ScalingActive, corev1.ConditionFalse, "InvalidSelector", "the HPA target's scale is missing a selector")
		return 0, "", err
	}
	var firstFailure *metricError
	invalid := 0
	t.next.CurrentMetrics = nil
	for i := range t.hpa.Spec.Metrics {
		n, name, status, failed := t.read(&t.hpa.Spec.Metrics[i])
		if failed != nil {
			invalid++
			if firstFailure == nil {
				firstFailure = failed
			}
			continue
		}
		t.next.CurrentMetrics = append(t.next.CurrentMetrics, *status)
		if metric == "" || n > replicas {
			replicas = n
			metric = name
		}
	}
	if firstFailure != nil {
		err = fmt.Errorf("invalid metrics (%d invalid out of %d), first error is: %w", invalid, len(t.hpa.Spec.Metrics), firstFailure.err)
	}
	unsafeScaleDown := firstFailure != nil && replicas < t.scale.Spec.Replicas
	if metric == "" || unsafeScaleDown {
		if firstFailure != nil {
			t.setCondition(autoscalingv2.ScalingActive, corev1.ConditionFalse, firstFailure.reason,
				"the HPA was unable to compute the replica count: %v", firstFailure.err)
			t.plan.Record(resource, t.hpa, corev1.EventTypeWarning, firstFailure.reason, firstFailure.err.Error())
		}
		return 0, "", err
	}
	t.setActive(metric)
	return replicas, metric, err
}

func (t *planner) setActive(metric string) {
	t.setCondition(autoscalingv2.ScalingActive, corev1.ConditionTrue, "ValidMetricFound",
		"the HPA was able to successfully calculate a replica count from %s", metric)
}

// selectPods finds the target's pods. An invalid selector is reported like a missing one, without the parse error.
func (t *planner) selectPods() error {
	selector, err := labels.Parse(t.scale.Status.Selector)
	if err != nil || t.scale.Status.Selector == "" {
		return errors.New("selector is required")
	}
	for o := range kinds.SelectedPods(t.view, t.hpa.Namespace, selector) {
		t.pods = append(t.pods, o.Value.(*corev1.Pod))
	}
	// A stand-in beside its original would raise the proposal for a metric that does not fall with more pods, such as memory.
	t.pods = podmove.Replicas(t.pods)
	return nil
}
