package horizontalpodautoscaler

import (
	"math"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// defaultDownscaleWindow is Kubernetes' default for how long a lower recommendation must hold before scaling down.
const defaultDownscaleWindow = 5 * time.Minute

// Without spec.behavior, one resize may double the replicas or raise them to four, whichever is more.
const (
	scaleUpFactor  = 2
	scaleUpMinimum = 4
)

// applyLimits returns the replicas that the limits allow, and sets the ScalingLimited condition.
func (t *planner) applyLimits(stabilized int32) int32 {
	desired, reason, message := t.limit(stabilized)
	status := corev1.ConditionFalse
	if desired != stabilized {
		status = corev1.ConditionTrue
	}
	t.setCondition(autoscalingv2.ScalingLimited, status, reason, "%s", message)
	return desired
}

// stabilize only allows a change that was recommended throughout the stabilization window.
func (t *planner) stabilize(proposed int32) int32 {
	current := t.scale.Spec.Replicas
	up := time.Duration(0)
	down := defaultDownscaleWindow
	if b := t.hpa.Spec.Behavior; b != nil {
		up = windowOf(b.ScaleUp, 0)
		down = windowOf(b.ScaleDown, defaultDownscaleWindow)
	}
	low, high := t.history.bounds(proposed, t.now.Add(-up), t.now.Add(-down))
	t.history.recommend(proposed, t.now)
	stabilized := min(max(current, low), high)
	if t.hpa.Spec.Behavior == nil {
		stabilized = high
	}
	switch {
	case stabilized == proposed:
		t.setCondition(autoscalingv2.AbleToScale, corev1.ConditionTrue, "ReadyForNewScale", "recommended size matches current size")
	case proposed >= current && t.hpa.Spec.Behavior != nil:
		t.setCondition(autoscalingv2.AbleToScale, corev1.ConditionTrue, "ScaleUpStabilized",
			"recent recommendations were lower than current one, applying the lowest recent recommendation")
	default:
		t.setCondition(autoscalingv2.AbleToScale, corev1.ConditionTrue, "ScaleDownStabilized",
			"recent recommendations were higher than current one, applying the highest recent recommendation")
	}
	return stabilized
}

func windowOf(r *autoscalingv2.HPAScalingRules, fallback time.Duration) time.Duration {
	if r == nil || r.StabilizationWindowSeconds == nil {
		return fallback
	}
	return time.Duration(*r.StabilizationWindowSeconds) * time.Second
}

// limit applies minReplicas, maxReplicas and the scaling policies.
func (t *planner) limit(desired int32) (replicas int32, reason, message string) {
	current := t.scale.Spec.Replicas
	minReplicas := ptr.Deref(t.hpa.Spec.MinReplicas, 1)
	maxReplicas := t.hpa.Spec.MaxReplicas
	upperLimit := t.growthLimit()
	lowerLimit := t.shrinkLimit()
	switch {
	case desired > current && upperLimit < maxReplicas && desired > upperLimit:
		return upperLimit, "ScaleUpLimit", "the desired replica count is increasing faster than the maximum scale rate"
	case desired > maxReplicas:
		return maxReplicas, "TooManyReplicas", "the desired replica count is more than the maximum replica count"
	case desired < current && lowerLimit > minReplicas && desired < lowerLimit:
		return lowerLimit, "ScaleDownLimit", "the desired replica count is decreasing faster than the maximum scale rate"
	case desired < minReplicas:
		return minReplicas, "TooFewReplicas", "the desired replica count is less than the minimum replica count"
	}
	return desired, "DesiredWithinRange", "the desired count is within the acceptable range"
}

// growthLimit is the size above which the target may not grow now.
func (t *planner) growthLimit() int32 {
	current := t.scale.Spec.Replicas
	if t.hpa.Spec.Behavior == nil {
		start := t.history.sizeAt(current, t.now.Add(-minResizeInterval)) // the resizes of a surge count as one
		return max(scaleUpFactor*start, scaleUpMinimum, current)
	}
	return max(current, t.policyLimit(t.hpa.Spec.Behavior.ScaleUp, +1))
}

// shrinkLimit is the size below which the target may not shrink now.
func (t *planner) shrinkLimit() int32 {
	if t.hpa.Spec.Behavior == nil {
		return 0
	}
	return min(t.scale.Spec.Replicas, t.policyLimit(t.hpa.Spec.Behavior.ScaleDown, -1))
}

// policyLimit returns the furthest size that the policies allow in a direction, which is +1 or -1. Each policy counts
// from the target's size at the start of its period.
func (t *planner) policyLimit(rules *autoscalingv2.HPAScalingRules, direction int32) int32 {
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
		start := t.history.sizeAt(current, t.now.Add(-time.Duration(p.PeriodSeconds)*time.Second))
		proposed := start + direction*p.Value
		if p.Type == autoscalingv2.PercentScalingPolicy {
			scaled := float64(start) * (1 + float64(direction*p.Value)/100)
			if direction > 0 {
				scaled = math.Ceil(scaled) // otherwise a small target could never grow
			}
			proposed = int32(scaled)
		}
		if highest {
			limit = max(limit, proposed)
		} else {
			limit = min(limit, proposed)
		}
	}
	return limit
}
