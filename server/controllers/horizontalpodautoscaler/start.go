package horizontalpodautoscaler

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
)

// startGrace is how long a new autoscaler with a built-in metric waits for its target and a first pod before it reports an error.
// holt deploy creates an autoscaler and its Deployment at the same time.
const startGrace = 5 * time.Second

func usesBuiltIn(hpa *autoscalingv2.HorizontalPodAutoscaler) bool {
	return slices.ContainsFunc(hpa.Spec.Metrics, isBuiltIn)
}

// awaitsTarget reports whether the plan has found an error that is to be expected at the start.
func (t *planner) awaitsTarget() bool {
	isFailure := func(c autoscalingv2.HorizontalPodAutoscalerCondition) bool {
		return c.Status == corev1.ConditionFalse && (c.Reason == "FailedGetScale" || c.Reason == "FailedGetPodsMetric")
	}
	isNew := t.now.Sub(t.hpa.CreationTimestamp.Time) < startGrace
	return isNew && usesBuiltIn(t.hpa) && slices.ContainsFunc(t.next.Conditions, isFailure)
}

// belowMinimum returns the autoscalers with a built-in metric that must enlarge a Deployment. It drops to one replica when the
// count is removed from its manifest in favor of an autoscaler.
func belowMinimum(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	replicas := ptr.Deref(o.Value.(*appsv1.Deployment).Spec.Replicas, 1)
	for stored := range v.List(resource, o.Namespace) {
		hpa := stored.Value.(*autoscalingv2.HorizontalPodAutoscaler)
		isTarget := hpa.Spec.ScaleTargetRef.Kind == "Deployment" && hpa.Spec.ScaleTargetRef.Name == o.Name
		if isTarget && usesBuiltIn(hpa) && replicas < ptr.Deref(hpa.Spec.MinReplicas, 1) {
			keys = append(keys, stored.Key)
		}
	}
	return keys
}
