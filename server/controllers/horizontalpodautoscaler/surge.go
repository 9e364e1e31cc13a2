package horizontalpodautoscaler

import (
	"slices"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"

	"github.com/holt-project/holt/fsm"
)

// surges is the resource of a surgeKey. The store has no such objects.
const surges = "surges"

// surgeKey returns the key of the plan that follows each round of an autoscaler's namespace.
func surgeKey(autoscaler fsm.Key) fsm.Key {
	autoscaler.Resource = surges
	return autoscaler
}

// meetSurge scales the target up if a built-in metric calls for that, and reports whether it has. It reads no other metric,
// because none could lower the number. Everything else, including the report of errors, is left to the regular plan.
func (t *planner) meetSurge(to *target, hurry func(namespace string)) bool {
	current := t.scale.Spec.Replicas
	isRunning := current > 0 && !isAsleep(to)
	if t.traffic == nil || !isRunning || t.selectPods() != nil {
		return false
	}
	mayGrow := min(t.growthLimit(), t.hpa.Spec.MaxReplicas) > current
	needsQuickRounds := mayGrow && t.surgeWindow() < 2*slowInterval // the slow rounds can fill a longer window
	proposed := current
	var cause *autoscalingv2.PodsMetricSource
	for _, m := range t.hpa.Spec.Metrics {
		if !isBuiltIn(m) {
			continue
		}
		l := t.loadOf(m.Pods)
		if l.err != nil {
			continue
		}
		if needsQuickRounds && l.latest().replicas > current {
			hurry(t.hpa.Namespace)
		}
		if replicas := l.replicas(current, t.surgeWindow()); replicas > proposed {
			proposed = replicas
			cause = m.Pods
		}
	}
	if cause == nil || !mayGrow || t.history.resizedWithin(surgeTime, t.now) {
		return false
	}
	metric := "pods metric " + cause.Metric.Name
	t.history.recommend(proposed, t.now)
	t.next.CurrentReplicas = current
	t.showLatest(cause)
	t.setActive(metric)
	t.resize(to, t.applyLimits(proposed), metric+" above target")
	return true
}

// surgeWindow is how long a built-in metric must call for more pods before meetSurge adds them.
func (t *planner) surgeWindow() time.Duration {
	if b := t.hpa.Spec.Behavior; b != nil {
		return max(surgeTime, windowOf(b.ScaleUp, 0))
	}
	return surgeTime
}

// showLatest puts the latest value of a built-in metric into the status.
func (t *planner) showLatest(source *autoscalingv2.PodsMetricSource) {
	l := t.loadOf(source)
	l.shown = l.latest()
	status := autoscalingv2.MetricStatus{Type: autoscalingv2.PodsMetricSourceType, Pods: &autoscalingv2.PodsMetricStatus{
		Metric: source.Metric, Current: autoscalingv2.MetricValueStatus{AverageValue: milli(l.shown.average)}}}
	i := slices.IndexFunc(t.next.CurrentMetrics, func(m autoscalingv2.MetricStatus) bool {
		return m.Pods != nil && m.Pods.Metric.Name == source.Metric.Name
	})
	if i < 0 {
		t.next.CurrentMetrics = append(t.next.CurrentMetrics, status)
	} else {
		t.next.CurrentMetrics[i] = status
	}
}
