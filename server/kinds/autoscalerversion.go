package kinds

import (
	"encoding/json"
	"maps"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// autoscaling/v1 keeps the v2 fields that it lacks in these annotations. The keys and the format are Kubernetes' own.
const (
	metricsAnnotation        = "autoscaling.alpha.kubernetes.io/metrics"
	currentMetricsAnnotation = "autoscaling.alpha.kubernetes.io/current-metrics"
	conditionsAnnotation     = "autoscaling.alpha.kubernetes.io/conditions"
	behaviorAnnotation       = "autoscaling.alpha.kubernetes.io/behavior"
)

// autoscalerV1 returns the autoscaling/v1 version of the HorizontalPodAutoscaler, which has a field for only one metric.
func autoscalerV1(stored *Kind) *Kind {
	gvk := autoscalingv1.SchemeGroupVersion.WithKind("HorizontalPodAutoscaler")
	newBody := func() fsm.Value { return &autoscalingv1.HorizontalPodAutoscaler{} }
	// changeAsV2 converts obj to the stored version, applies change, and converts the result back into obj.
	changeAsV2 := func(obj fsm.Value, change func(fsm.Value)) {
		in := fromAutoscalerV1(obj).DeepCopyObject().(fsm.Value)
		change(in)
		typed := obj.(*autoscalingv1.HorizontalPodAutoscaler)
		kind := typed.TypeMeta
		*typed = *toAutoscalerV1(in).(*autoscalingv1.HorizontalPodAutoscaler)
		typed.TypeMeta = kind
	}
	return versionOf(stored, toAutoscalerV1, fromAutoscalerV1, Kind{
		GVK:     gvk,
		New:     newBody,
		NewList: func() runtime.Object { return &autoscalingv1.HorizontalPodAutoscalerList{} },
		Default: func(obj fsm.Value) { changeAsV2(obj, stored.Default) },
		Prepare: func(obj, old fsm.Value) {
			if old != nil {
				old = fromAutoscalerV1(old)
			}
			changeAsV2(obj, func(in fsm.Value) { stored.Prepare(in, old) })
		},
		Subresources: map[string]Subresource{
			"status": statusSubresource(gvk, newBody, func(a, body *autoscalingv1.HorizontalPodAutoscaler) (errs field.ErrorList) {
				changeAsV2(a, func(in fsm.Value) { errs = stored.Subresources["status"].Update(in, fromAutoscalerV1(body)) })
				return errs
			}),
		},
	})
}

func toAutoscalerV1(obj fsm.Value) fsm.Value {
	a := obj.(*autoscalingv2.HorizontalPodAutoscaler)
	v1 := &autoscalingv1.HorizontalPodAutoscaler{
		ObjectMeta: a.ObjectMeta,
		Spec: autoscalingv1.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv1.CrossVersionObjectReference(a.Spec.ScaleTargetRef),
			MinReplicas:    a.Spec.MinReplicas, MaxReplicas: a.Spec.MaxReplicas,
		},
		Status: autoscalingv1.HorizontalPodAutoscalerStatus{
			ObservedGeneration: a.Status.ObservedGeneration, LastScaleTime: a.Status.LastScaleTime,
			CurrentReplicas: a.Status.CurrentReplicas, DesiredReplicas: a.Status.DesiredReplicas,
		},
	}
	annotations := withoutConversionAnnotations(a.Annotations)
	var others []autoscalingv1.MetricSpec
	for i := range a.Spec.Metrics {
		switch percent := cpuTarget(&a.Spec.Metrics[i]); {
		case percent == nil:
			others = append(others, metricToV1(&a.Spec.Metrics[i]))
		case v1.Spec.TargetCPUUtilizationPercentage == nil:
			v1.Spec.TargetCPUUtilizationPercentage = percent
		}
	}
	var current []autoscalingv1.MetricStatus
	for i := range a.Status.CurrentMetrics {
		m := &a.Status.CurrentMetrics[i]
		current = append(current, metricStatusToV1(m))
		if m.Resource != nil && m.Resource.Name == corev1.ResourceCPU && m.Resource.Current.AverageUtilization != nil {
			v1.Status.CurrentCPUUtilizationPercentage = m.Resource.Current.AverageUtilization
		}
	}
	writeJSONAnnotation(annotations, metricsAnnotation, others, len(others) > 0)
	writeJSONAnnotation(annotations, currentMetricsAnnotation, current, len(current) > 0)
	writeJSONAnnotation(annotations, behaviorAnnotation, a.Spec.Behavior, a.Spec.Behavior != nil)
	writeJSONAnnotation(annotations, conditionsAnnotation, a.Status.Conditions, len(a.Status.Conditions) > 0)
	v1.Annotations = orNil(annotations)
	return v1
}

func fromAutoscalerV1(obj fsm.Value) fsm.Value {
	a := obj.(*autoscalingv1.HorizontalPodAutoscaler)
	stored := &autoscalingv2.HorizontalPodAutoscaler{
		ObjectMeta: a.ObjectMeta,
		Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference(a.Spec.ScaleTargetRef),
			MinReplicas:    a.Spec.MinReplicas, MaxReplicas: a.Spec.MaxReplicas,
		},
		Status: autoscalingv2.HorizontalPodAutoscalerStatus{
			ObservedGeneration: a.Status.ObservedGeneration, LastScaleTime: a.Status.LastScaleTime,
			CurrentReplicas: a.Status.CurrentReplicas, DesiredReplicas: a.Status.DesiredReplicas,
		},
	}
	var others []autoscalingv1.MetricSpec
	readJSONAnnotation(a.Annotations, metricsAnnotation, &others)
	for i := range others {
		stored.Spec.Metrics = append(stored.Spec.Metrics, metricFromV1(&others[i]))
	}
	if percent := a.Spec.TargetCPUUtilizationPercentage; percent != nil {
		stored.Spec.Metrics = append(stored.Spec.Metrics, utilizationOfCPU(*percent))
	}
	if len(stored.Spec.Metrics) == 0 {
		stored.Spec.Metrics = []autoscalingv2.MetricSpec{utilizationOfCPU(defaultUtilization)}
	}
	var rules autoscalingv2.HorizontalPodAutoscalerBehavior
	if readJSONAnnotation(a.Annotations, behaviorAnnotation, &rules) && rules != (autoscalingv2.HorizontalPodAutoscalerBehavior{}) {
		stored.Spec.Behavior = &rules
	}
	stored.Status.CurrentMetrics = currentFromV1(a)
	readJSONAnnotation(a.Annotations, conditionsAnnotation, &stored.Status.Conditions)
	stored.Annotations = orNil(withoutConversionAnnotations(a.Annotations))
	return stored
}

// currentFromV1 returns the current metrics. It prefers the annotation, which has more detail than the status field.
func currentFromV1(a *autoscalingv1.HorizontalPodAutoscaler) []autoscalingv2.MetricStatus {
	var current []autoscalingv1.MetricStatus
	if readJSONAnnotation(a.Annotations, currentMetricsAnnotation, &current) {
		statuses := make([]autoscalingv2.MetricStatus, len(current))
		for i := range current {
			statuses[i] = metricStatusFromV1(&current[i])
		}
		return statuses
	}
	if a.Status.CurrentCPUUtilizationPercentage == nil {
		return nil
	}
	return []autoscalingv2.MetricStatus{{Type: autoscalingv2.ResourceMetricSourceType, Resource: &autoscalingv2.ResourceMetricStatus{
		Name:    corev1.ResourceCPU,
		Current: autoscalingv2.MetricValueStatus{AverageUtilization: a.Status.CurrentCPUUtilizationPercentage},
	}}}
}

// cpuTarget returns the target of a CPU utilization metric, the only one that autoscaling/v1 has a field for. It returns
// nil for any other metric.
func cpuTarget(m *autoscalingv2.MetricSpec) *int32 {
	if m.Type != autoscalingv2.ResourceMetricSourceType || m.Resource == nil || m.Resource.Name != corev1.ResourceCPU {
		return nil
	}
	return m.Resource.Target.AverageUtilization
}

func withoutConversionAnnotations(annotations map[string]string) map[string]string {
	rest := maps.Clone(annotations)
	for _, key := range []string{metricsAnnotation, currentMetricsAnnotation, conditionsAnnotation, behaviorAnnotation} {
		delete(rest, key)
	}
	if rest == nil {
		rest = map[string]string{}
	}
	return rest
}

func orNil(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	return m
}

func writeJSONAnnotation(annotations map[string]string, key string, value any, present bool) {
	if !present {
		return
	}
	if text, err := json.Marshal(value); err == nil { // these types always marshal
		annotations[key] = string(text)
	}
}

// readJSONAnnotation decodes an annotation into value, and reports whether that worked. Like Kubernetes, it ignores a
// malformed annotation.
func readJSONAnnotation(annotations map[string]string, key string, value any) bool {
	text, found := annotations[key]
	return found && json.Unmarshal([]byte(text), value) == nil
}
