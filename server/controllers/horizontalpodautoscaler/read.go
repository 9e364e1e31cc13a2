package horizontalpodautoscaler

import (
	"errors"
	"fmt"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
)

// metricError explains why a metric could not be read.
type metricError struct {
	reason string
	err    error
}

// read returns the number of replicas that one metric asks for, the metric's name for messages, and its status. If the
// metric cannot be read, only the error is set.
func (t *planner) read(m *autoscalingv2.MetricSpec) (int32, string, *autoscalingv2.MetricStatus, *metricError) {
	fail := func(reason, format string, args ...any) (int32, string, *autoscalingv2.MetricStatus, *metricError) {
		return 0, "", nil, &metricError{reason, fmt.Errorf(format, args...)}
	}
	switch m.Type {
	case autoscalingv2.ResourceMetricSourceType:
		n, name, value, err := t.readResource(m.Resource.Name, "", m.Resource.Target)
		if err != nil {
			return fail("FailedGetResourceMetric", "%w", err)
		}
		return n, name, &autoscalingv2.MetricStatus{Type: m.Type,
			Resource: &autoscalingv2.ResourceMetricStatus{Name: m.Resource.Name, Current: value}}, nil
	case autoscalingv2.ContainerResourceMetricSourceType:
		source := m.ContainerResource
		n, name, value, err := t.readResource(source.Name, source.Container, source.Target)
		if err != nil {
			return fail("FailedGetContainerResourceMetric", "%w", err)
		}
		return n, name, &autoscalingv2.MetricStatus{Type: m.Type, ContainerResource: &autoscalingv2.ContainerResourceMetricStatus{
			Name: source.Name, Container: source.Container, Current: value}}, nil
	case autoscalingv2.PodsMetricSourceType:
		r, err := readPods(t, m.Pods)
		if err != nil {
			return fail("FailedGetPodsMetric", "failed to get pods metric value: %w", err)
		}
		return r.replicas, "pods metric " + m.Pods.Metric.Name, &autoscalingv2.MetricStatus{Type: m.Type,
			Pods: &autoscalingv2.PodsMetricStatus{Metric: m.Pods.Metric, Current: r.current}}, nil
	case autoscalingv2.ObjectMetricSourceType:
		source := m.Object
		r, err := readObject(t, source)
		if err != nil {
			return fail("FailedGetObjectMetric", "failed to get object metric value: %w", err)
		}
		return r.replicas, source.DescribedObject.Kind + " metric " + source.Metric.Name, &autoscalingv2.MetricStatus{Type: m.Type,
			Object: &autoscalingv2.ObjectMetricStatus{Metric: source.Metric, DescribedObject: source.DescribedObject, Current: r.current}}, nil
	case autoscalingv2.ExternalMetricSourceType:
		r, err := readExternal(t, m.External)
		if err != nil {
			return fail("FailedGetExternalMetric", "failed to get %s external metric value: %w", m.External.Metric.Name, err)
		}
		return r.replicas, "external metric " + m.External.Metric.Name, &autoscalingv2.MetricStatus{Type: m.Type,
			External: &autoscalingv2.ExternalMetricStatus{Metric: m.External.Metric, Current: r.current}}, nil
	}
	return fail("InvalidMetricSourceType", "unknown metric source type %q", m.Type)
}

// readResource reads the usage of a resource by the pods, or by one container of each.
func (t *planner) readResource(name corev1.ResourceName, container string, target autoscalingv2.MetricTarget) (int32, string, autoscalingv2.MetricValueStatus, error) {
	description := fmt.Sprintf("%s resource", name)
	if container != "" {
		description = fmt.Sprintf("%s container resource", name)
	}
	s, err := t.sample(name, container)
	if err != nil {
		return 0, "", autoscalingv2.MetricValueStatus{}, fmt.Errorf("failed to get %s usage: %w", name, err)
	}
	var goal usageTarget
	switch {
	case target.AverageUtilization != nil:
		description += " utilization (percentage of request)"
		requests, err := requestsOf(t.pods, name, container)
		if err != nil {
			return 0, "", autoscalingv2.MetricValueStatus{}, fmt.Errorf("failed to get %s utilization: %w", name, err)
		}
		goal = &utilization{percent: *target.AverageUtilization, requests: requests}
	case target.AverageValue != nil:
		goal = average(target.AverageValue.MilliValue())
	default:
		return 0, "", autoscalingv2.MetricValueStatus{}, errors.New("invalid resource metric source: neither an average utilization nor an average value target was set")
	}
	n, ratio, err := t.replicas(s, goal)
	if err != nil {
		return 0, "", autoscalingv2.MetricValueStatus{}, err
	}
	value := autoscalingv2.MetricValueStatus{AverageValue: milli(ratio.average)}
	if target.AverageUtilization != nil {
		value.AverageUtilization = &ratio.percent
	}
	return n, description, value, nil
}
