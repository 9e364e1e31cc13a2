package nodehealth

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
)

// syncTaints gives the node the taints that its conditions stand for, as Kubernetes' node controller does.
func syncTaints(p *controllers.Plan, node *corev1.Node, now time.Time) {
	status := corev1.ConditionFalse // a node that has not reported is not ready
	if c := podrules.NodeReadyCondition(node); c != nil {
		status = c.Status
	}
	var taints []corev1.Taint
	have := map[corev1.Taint]bool{}
	want := desiredTaints(node, status)
	at := metav1.NewTime(now.Truncate(time.Second))
	changed := false
	for _, t := range node.Spec.Taints {
		bare := corev1.Taint{Key: t.Key, Effect: t.Effect}
		if isManaged(t.Key) && !want[bare] {
			changed = true
			continue
		}
		if t.Effect == corev1.TaintEffectNoExecute && t.TimeAdded == nil {
			// A user added this taint. Record the time, because tolerationSeconds counts from it.
			t.TimeAdded = &at
			changed = true
		}
		taints = append(taints, t)
		have[bare] = true
	}
	for _, t := range managedTaints {
		if want[t] && !have[t] {
			t.TimeAdded = &at
			taints = append(taints, t)
			changed = true
		}
	}
	if changed {
		next := node.DeepCopy()
		next.Spec.Taints = taints
		p.Update("nodes", next)
	}
}

// managedTaints are the taints that this controller adds and removes, in the order in which it adds them.
var managedTaints = []corev1.Taint{
	{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule},
	{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute},
	{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule},
	{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoExecute},
	{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule},
	{Key: corev1.TaintNodeMemoryPressure, Effect: corev1.TaintEffectNoSchedule},
	{Key: corev1.TaintNodeDiskPressure, Effect: corev1.TaintEffectNoSchedule},
	{Key: corev1.TaintNodePIDPressure, Effect: corev1.TaintEffectNoSchedule},
	{Key: corev1.TaintNodeNetworkUnavailable, Effect: corev1.TaintEffectNoSchedule},
}

// pressures maps a taint to the condition that causes it.
var pressures = map[string]corev1.NodeConditionType{
	corev1.TaintNodeMemoryPressure:     corev1.NodeMemoryPressure,
	corev1.TaintNodeDiskPressure:       corev1.NodeDiskPressure,
	corev1.TaintNodePIDPressure:        corev1.NodePIDPressure,
	corev1.TaintNodeNetworkUnavailable: corev1.NodeNetworkUnavailable,
}

func isManaged(key string) bool {
	for _, t := range managedTaints {
		if t.Key == key {
			return true
		}
	}
	return false
}

func desiredTaints(node *corev1.Node, ready corev1.ConditionStatus) map[corev1.Taint]bool {
	want := map[corev1.Taint]bool{}
	for _, t := range managedTaints {
		switch t.Key {
		case corev1.TaintNodeUnreachable:
			want[t] = ready == corev1.ConditionUnknown
		case corev1.TaintNodeNotReady:
			// The agent is stopping its pods in order, and evictions would break that order.
			sparePods := podrules.NodeIsShuttingDown(node) && t.Effect == corev1.TaintEffectNoExecute
			want[t] = ready == corev1.ConditionFalse && !sparePods
		case corev1.TaintNodeUnschedulable:
			want[t] = node.Spec.Unschedulable
		default:
			want[t] = slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
				isCutOff := t.Key == corev1.TaintNodeNetworkUnavailable && aboutAPI(c)
				return (c.Type == pressures[t.Key] || isCutOff) && c.Status == corev1.ConditionTrue
			})
		}
	}
	return want
}
