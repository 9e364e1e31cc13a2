package nodehealth

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
)

// keepTaints gives the node the taints that its conditions stand for, as Kubernetes' node controller does.
func keepTaints(p *controllers.Plan, node *corev1.Node, now time.Time) {
	status := corev1.ConditionFalse // a node that has not reported is not ready
	if c := podrules.NodeReadyCondition(node); c != nil {
		status = c.Status
	}
	var taints []corev1.Taint
	have := map[corev1.Taint]bool{}
	want := wanted(node, status)
	at := metav1.NewTime(now.Truncate(time.Second))
	changed := false
	for _, t := range node.Spec.Taints {
		bare := corev1.Taint{Key: t.Key, Effect: t.Effect}
		if ours(t.Key) && !want[bare] {
			changed = true
			continue
		}
		if t.Effect == corev1.TaintEffectNoExecute && t.TimeAdded == nil {
			// a user's: tolerations count their seconds from here
			t.TimeAdded = &at
			changed = true
		}
		taints = append(taints, t)
		have[bare] = true
	}
	for _, t := range order {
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

// order holds all taints that are kept here.
var order = []corev1.Taint{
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

// pressures are the conditions that taints stand for as long as they are true.
var pressures = map[string]corev1.NodeConditionType{
	corev1.TaintNodeMemoryPressure:     corev1.NodeMemoryPressure,
	corev1.TaintNodeDiskPressure:       corev1.NodeDiskPressure,
	corev1.TaintNodePIDPressure:        corev1.NodePIDPressure,
	corev1.TaintNodeNetworkUnavailable: corev1.NodeNetworkUnavailable,
}

// shuttingDown is the message of a node that ends its pods in order before its machine shuts down. The cluster must not evict
// them meanwhile, because that would break the order.
const shuttingDown = "node is shutting down"

func ours(key string) bool {
	for _, t := range order {
		if t.Key == key {
			return true
		}
	}
	return false
}

func wanted(node *corev1.Node, ready corev1.ConditionStatus) map[corev1.Taint]bool {
	want := map[corev1.Taint]bool{}
	for _, t := range order {
		switch t.Key {
		case corev1.TaintNodeUnreachable:
			want[t] = ready == corev1.ConditionUnknown
		case corev1.TaintNodeNotReady:
			own := podrules.NodeReadyCondition(node)
			leaves := own != nil && own.Message == shuttingDown && t.Effect == corev1.TaintEffectNoExecute
			want[t] = ready == corev1.ConditionFalse && !leaves
		case corev1.TaintNodeUnschedulable:
			want[t] = node.Spec.Unschedulable
		default:
			want[t] = slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
				return c.Type == pressures[t.Key] && c.Status == corev1.ConditionTrue
			})
		}
	}
	return want
}
