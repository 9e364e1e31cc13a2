package horizontalpodautoscaler

import (
	"fmt"
	"slices"
	"time"

	"github.com/holt-project/holt/server/kinds"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"
)

// run decides on a size and gives it to the target.
func (t *turn) run(to *target) {
	current := t.scale.Spec.Replicas
	least := ptr.Deref(t.hpa.Spec.MinReplicas, 1)
	most := t.hpa.Spec.MaxReplicas
	t.next.CurrentReplicas = current
	scaledToZero := slices.ContainsFunc(t.next.Conditions, func(c autoscalingv2.HorizontalPodAutoscalerCondition) bool {
		return c.Type == autoscalingv2.ScaledToZero && c.Status == corev1.ConditionTrue
	})
	// The history also counts, because the write of the condition can fail after the resize.
	if n := len(t.past.done); current == 0 && n > 0 && t.past.done[n-1].to == 0 && t.now.Sub(t.past.done[n-1].at) < time.Minute {
		scaledToZero = true
	}
	if scaledToZero {
		t.setScaledToZero(current == 0)
	}
	switch {
	case current == 0 && !scaledToZero: // a user has paused the target
		t.next.DesiredReplicas = 0
		t.next.CurrentMetrics = nil
		t.set(autoscalingv2.ScalingActive, corev1.ConditionFalse, "ScalingDisabled",
			"scaling is disabled since the replica count of the target is zero")
	case current > most:
		t.resize(to, most, "Current number of replicas above Spec.MaxReplicas")
	case current < least:
		t.resize(to, least, "Current number of replicas below Spec.MinReplicas")
	default:
		t.follow(to)
	}
}

func (t *turn) setScaledToZero(zero bool) {
	if zero {
		t.set(autoscalingv2.ScaledToZero, corev1.ConditionTrue, "ScaledToZero", "the HPA controller scaled the workload to zero")
		return
	}
	t.set(autoscalingv2.ScaledToZero, corev1.ConditionFalse, "NotScaledToZero", "the HPA controller did not scale the workload to zero")
}

// follow gives the target the size that the metrics ask for.
func (t *turn) follow(to *target) {
	proposed, metric, err := t.propose()
	if err != nil {
		t.plan.Record(resource, t.hpa, corev1.EventTypeWarning, "FailedComputeMetricsReplicas", err.Error())
	}
	if metric == "" || t.past.round.pending {
		return
	}
	current := t.scale.Spec.Replicas
	reason := "All metrics below target"
	if proposed > current {
		reason = metric + " above target"
	}
	if wanted := t.normalize(proposed); wanted != current {
		t.resize(to, wanted, reason)
	} else {
		t.next.DesiredReplicas = current
	}
}

func (t *turn) resize(to *target, replicas int32, reason string) {
	obj, err := to.resized(t.scale, replicas)
	if err != nil {
		t.set(autoscalingv2.AbleToScale, corev1.ConditionFalse, "FailedUpdateScale",
			"the HPA controller was unable to update the target scale: %v", err)
		return
	}
	t.plan.Update(to.kind.StoredAs(), obj)
	t.plan.Report(resource, t.hpa, corev1.EventTypeNormal, "SuccessfulRescale", fmt.Sprintf("New size: %d; reason: %s", replicas, reason))
	t.set(autoscalingv2.AbleToScale, corev1.ConditionTrue, "SucceededRescale",
		"the HPA controller was able to update the target scale to %d", replicas)
	t.setScaledToZero(replicas == 0)
	t.past.resized(t.scale.Spec.Replicas, replicas, t.now)
	t.next.DesiredReplicas, t.next.LastScaleTime = replicas, t.stamp()
}

// propose returns the highest number of replicas that a metric asks for, and which it is; an empty name if none may
// decide. A metric that cannot be read keeps the others from making less of the target, and is the error.
func (t *turn) propose() (replicas int32, metric string, err error) {
	selector, err := labels.Parse(t.scale.Status.Selector)
	if err != nil || t.scale.Status.Selector == "" {
		t.set(autoscalingv2.ScalingActive, corev1.ConditionFalse, "InvalidSelector", "the HPA target's scale is missing a selector")
		return 0, "", fmt.Errorf("selector is required")
	}
	for o := range kinds.SelectedPods(t.view, t.hpa.Namespace, selector) {
		t.pods = append(t.pods, o.Value.(*corev1.Pod))
	}
	var first *unreadable
	invalid := 0
	t.next.CurrentMetrics = nil
	for i := range t.hpa.Spec.Metrics {
		n, name, status, failed := t.read(&t.hpa.Spec.Metrics[i])
		if failed != nil {
			invalid++
			if first == nil {
				first = failed
			}
			continue
		}
		t.next.CurrentMetrics = append(t.next.CurrentMetrics, *status)
		if metric == "" || n > replicas {
			replicas = n
			metric = name
		}
	}
	if first != nil {
		err = fmt.Errorf("invalid metrics (%d invalid out of %d), first error is: %w", invalid, len(t.hpa.Spec.Metrics), first.err)
	}
	if metric == "" || first != nil && replicas < t.scale.Spec.Replicas {
		if first != nil {
			t.set(autoscalingv2.ScalingActive, corev1.ConditionFalse, first.reason, "the HPA was unable to compute the replica count: %v", first.err)
			t.plan.Record(resource, t.hpa, corev1.EventTypeWarning, first.reason, first.err.Error())
		}
		return 0, "", err
	}
	t.set(autoscalingv2.ScalingActive, corev1.ConditionTrue, "ValidMetricFound",
		"the HPA was able to successfully calculate a replica count from %s", metric)
	return replicas, metric, err
}
