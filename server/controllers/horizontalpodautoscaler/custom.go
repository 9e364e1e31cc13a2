package horizontalpodautoscaler

import (
	"errors"
	"fmt"
	"math"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	apiresource "k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/contract/workloads/autoscale"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// reading is the number of replicas that a custom or external metric asks for, and the metric's value.
type reading struct {
	replicas int32
	current  autoscalingv2.MetricValueStatus
}

func milli(n int64) *apiresource.Quantity {
	return apiresource.NewMilliQuantity(n, apiresource.DecimalSI)
}

// readPods averages a built-in or custom metric over the target's pods.
func readPods(t *planner, source *autoscalingv2.PodsMetricSource) (reading, error) {
	if autoscale.IsBuiltIn(source.Metric.Name) {
		return t.readBuiltIn(source)
	}
	values, err := t.client.custom("pods/*", t.scale.Status.Selector, source.Metric)
	if err != nil {
		return reading{}, err
	}
	byPod := map[string]int64{}
	for _, v := range values {
		byPod[v.DescribedObject.Name] = v.Value.MilliValue()
	}
	s, err := newSample(t.pods, func(pod *corev1.Pod) (int64, bool, bool) {
		value, ok := byPod[pod.Name]
		return value, ok, true
	})
	if err != nil {
		return reading{}, err
	}
	n, ratio, err := t.replicas(s, average(source.Target.AverageValue.MilliValue()))
	if err != nil {
		return reading{}, err
	}
	return reading{n, autoscalingv2.MetricValueStatus{AverageValue: milli(ratio.average)}}, nil
}

// readObject reads a custom metric of one object. A Namespace is always the autoscaler's own.
func readObject(t *planner, source *autoscalingv2.ObjectMetricSource) (reading, error) {
	ref := source.DescribedObject
	object := "metrics"
	if schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind() != (schema.GroupKind{Kind: "Namespace"}) {
		k, err := t.kindOf(ref)
		if err != nil {
			return reading{}, err
		}
		object = k.GroupResource().String() + "/" + ref.Name
	}
	values, err := t.client.custom(object, "", source.Metric)
	if err != nil {
		return reading{}, err
	}
	if len(values) != 1 {
		return reading{}, fmt.Errorf("the custom metrics API returned %d values for one object", len(values))
	}
	return readTotal(t, values[0].Value.MilliValue(), source.Target)
}

// readExternal sums all series of an external metric.
func readExternal(t *planner, source *autoscalingv2.ExternalMetricSource) (reading, error) {
	values, err := t.client.external(source.Metric)
	if err != nil {
		return reading{}, err
	}
	var total int64
	for _, v := range values {
		total += v.Value.MilliValue()
	}
	return readTotal(t, total, source.Target)
}

// readTotal computes the replicas from a value for the whole workload, given in thousandths. The target is either for
// that total or for the average per pod.
func readTotal(t *planner, total int64, target autoscalingv2.MetricTarget) (reading, error) {
	current := t.scale.Spec.Replicas
	wantsAverage := target.AverageValue != nil && target.Type == autoscalingv2.AverageValueMetricType
	if target.Value == nil || wantsAverage {
		pods := float64(t.scale.Status.Replicas)
		needed := float64(total) / float64(target.AverageValue.MilliValue())
		perPod := int64(math.Ceil(float64(total) / max(pods, 1)))
		r := reading{ceil(needed), autoscalingv2.MetricValueStatus{AverageValue: milli(perPod)}}
		if pods > 0 && t.tolerated(needed/pods) {
			r.replicas = t.scale.Status.Replicas
		}
		return r, nil
	}
	r := reading{current, autoscalingv2.MetricValueStatus{Value: milli(total)}}
	ratio := float64(total) / float64(target.Value.MilliValue())
	switch {
	case current == 0:
		r.replicas = ceil(ratio)
	case t.tolerated(ratio):
	case len(t.pods) == 0:
		return reading{}, errors.New("unable to calculate ready pods: no pods returned by selector while calculating replica count")
	default:
		ready := 0
		for _, pod := range t.pods {
			if pod.Status.Phase == corev1.PodRunning && podutil.Ready(pod) {
				ready++
			}
		}
		r.replicas = ceil(ratio * float64(ready))
	}
	return r, nil
}
