package horizontalpodautoscaler

import (
	"math"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// window is how long a lower recommendation must have stood unless something else is said: Kubernetes' default.
const window = 5 * time.Minute

// The limits of growth without a behavior: to twice the size, and to four pods in any case.
const (
	growth   = 2
	anyCount = 4
)

// normalize makes of what the metrics ask for what may be done now, and tells what it was limited by.
func (t *turn) normalize(proposed int32) int32 {
	steady := t.stabilize(proposed)
	wanted, reason, message := t.limit(steady)
	status := corev1.ConditionFalse
	if wanted != steady {
		status = corev1.ConditionTrue
	}
	t.set(autoscalingv2.ScalingLimited, status, reason, "%s", message)
	return wanted
}

// stabilize keeps to what was recommended all through the windows.
func (t *turn) stabilize(proposed int32) int32 {
	current := t.scale.Spec.Replicas
	up := time.Duration(0)
	down := window
	if b := t.hpa.Spec.Behavior; b != nil {
		up = windowOf(b.ScaleUp, 0)
		down = windowOf(b.ScaleDown, window)
	}
	low, high := t.past.bounds(proposed, t.now.Add(-up), t.now.Add(-down))
	t.past.want(proposed, t.now)
	steady := min(max(current, low), high)
	if t.hpa.Spec.Behavior == nil {
		steady = high
	}
	switch {
	case steady == proposed:
		t.set(autoscalingv2.AbleToScale, corev1.ConditionTrue, "ReadyForNewScale", "recommended size matches current size")
	case proposed >= current && t.hpa.Spec.Behavior != nil:
		t.set(autoscalingv2.AbleToScale, corev1.ConditionTrue, "ScaleUpStabilized",
			"recent recommendations were lower than current one, applying the lowest recent recommendation")
	default:
		t.set(autoscalingv2.AbleToScale, corev1.ConditionTrue, "ScaleDownStabilized",
			"recent recommendations were higher than current one, applying the highest recent recommendation")
	}
	return steady
}

func windowOf(r *autoscalingv2.HPAScalingRules, without time.Duration) time.Duration {
	if r == nil || r.StabilizationWindowSeconds == nil {
		return without
	}
	return time.Duration(*r.StabilizationWindowSeconds) * time.Second
}

// limit keeps to the bounds and to the policies.
func (t *turn) limit(wanted int32) (replicas int32, reason, message string) {
	current := t.scale.Spec.Replicas
	least := ptr.Deref(t.hpa.Spec.MinReplicas, 1)
	most := t.hpa.Spec.MaxReplicas
	fastest := t.growthLimit()
	slowest := t.shrinkLimit()
	switch {
	case wanted > current && fastest < most && wanted > fastest:
		return fastest, "ScaleUpLimit", "the desired replica count is increasing faster than the maximum scale rate"
	case wanted > most:
		return most, "TooManyReplicas", "the desired replica count is more than the maximum replica count"
	case wanted < current && slowest > least && wanted < slowest:
		return slowest, "ScaleDownLimit", "the desired replica count is decreasing faster than the maximum scale rate"
	case wanted < least:
		return least, "TooFewReplicas", "the desired replica count is less than the minimum replica count"
	}
	return wanted, "DesiredWithinRange", "the desired count is within the acceptable range"
}

// growthLimit is the size above which the target may not grow now.
func (t *turn) growthLimit() int32 {
	current := t.scale.Spec.Replicas
	if t.hpa.Spec.Behavior == nil {
		return max(growth*current, anyCount)
	}
	return max(current, t.byPolicies(t.hpa.Spec.Behavior.ScaleUp, +1))
}

// shrinkLimit is the size below which the target may not shrink now.
func (t *turn) shrinkLimit() int32 {
	if t.hpa.Spec.Behavior == nil {
		return 0
	}
	return min(t.scale.Spec.Replicas, t.byPolicies(t.hpa.Spec.Behavior.ScaleDown, -1))
}

// byPolicies is how far the policies let the target go in a direction, from its size at the beginning of their periods.
func (t *turn) byPolicies(rules *autoscalingv2.HPAScalingRules, direction int32) int32 {
	current := t.scale.Spec.Replicas
	chosen := ptr.Deref(rules.SelectPolicy, autoscalingv2.MaxChangePolicySelect)
	if chosen == autoscalingv2.DisabledPolicySelect {
		return current
	}
	highest := (chosen == autoscalingv2.MaxChangePolicySelect) == (direction > 0)
	limit := int32(math.MaxInt32)
	if highest {
		limit = math.MinInt32
	}
	for _, p := range rules.Policies {
		start := t.past.before(current, t.now.Add(-time.Duration(p.PeriodSeconds)*time.Second))
		proposed := start + direction*p.Value
		if p.Type == autoscalingv2.PercentScalingPolicy {
			part := float64(start) * (1 + float64(direction*p.Value)/100)
			if direction > 0 {
				part = math.Ceil(part) // or a small target would never grow
			}
			proposed = int32(part)
		}
		if highest {
			limit = max(limit, proposed)
		} else {
			limit = min(limit, proposed)
		}
	}
	return limit
}
