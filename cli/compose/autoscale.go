package compose

import (
	"fmt"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/autoscale"
)

const (
	// autoscaleKey is the key of x-holt that gives a service a HorizontalPodAutoscaler.
	autoscaleKey = "autoscale"
	// defaultRequests is the target of a site that sets none.
	defaultRequests = 10
	maxScalingValue = 100_000
	// policyPeriod is Kubernetes' default, in seconds.
	policyPeriod = 15
)

// scaling has the values of the key. Zero means that a value is missing.
type scaling struct{ min, max, requests, connections int32 }

func (s *service) autoscales() bool { return s.settings[autoscaleKey] != "" }

func (s *service) mayHaveSeveralPods() bool { return s.GetScale() > 1 || s.autoscales() }

// autoscale translates the key. The Deployment gets no replicas, so that a deploy keeps the number that the autoscaler has chosen.
func (s *service) autoscale() {
	if !s.autoscales() {
		return
	}
	at := s.at(extension, autoscaleKey)
	values, ok := s.readScaling(at)
	if !ok {
		return
	}
	if values.requests == 0 && values.connections == 0 && s.sitePort != 0 {
		values.requests = defaultRequests
	}
	sharesData := len(s.claims) > 0 || s.writesHostPath
	switch {
	case values.max == 0:
		at.reject("the largest number of pods is required: write it as in %s: {max: 10}", autoscaleKey)
	case values.min > values.max:
		at.at("min").reject("min is above max: lower min, or raise max")
	case s.w.kind != deployment:
		at.reject("a service that runs once or on every node cannot be scaled: remove this key")
	case s.w.replicas != nil:
		at.reject("each deploy would undo the scaling: remove scale and deploy.replicas, and set min here instead")
	case s.pod.HostNetwork:
		at.reject("pods with network_mode: host would compete for their node's ports: remove one of the two")
	case sharesData && valueOf(s.Deploy.UpdateConfig).Order != "start-first":
		at.reject("several pods would use the service's volumes or devices at once: remove this key, " +
			"or write deploy.update_config.order: start-first if the program allows that")
	case values.requests > 0 && s.sitePort == 0:
		at.at("requests").reject("Holt counts only the requests of a site: give the service a host, or use connections instead")
	case values.requests == 0 && values.connections == 0:
		at.reject("the service has no site, so it needs a target: write the open connections for each pod, such as connections: 50")
	case values.connections > 0 && s.Deploy.EndpointMode == "dnsrr":
		at.at("connections").reject("Holt does not see the connections of a service with endpoint_mode: dnsrr: remove one of the two")
	case s.t.cluster.LacksRules:
		at.reject("a server or node of an older release cannot count open requests and connections: finish the upgrade, or remove this key")
	default:
		s.w.autoscaler = values.autoscaler(s.w)
	}
}

// readScaling reports false after it has rejected a value.
func (s *service) readScaling(at key) (values scaling, ok bool) {
	fields, _ := s.Extensions[extension].(map[string]any)
	given, ok := fields[autoscaleKey].(map[string]any)
	if !ok {
		at.reject("the value must be a mapping: write it as in %s: {max: 10}", autoscaleKey)
		return values, false
	}
	known := map[string]*int32{"min": &values.min, "max": &values.max, "requests": &values.requests, "connections": &values.connections}
	for _, name := range sorted(given) {
		n, isNumber := number(fmt.Sprint(given[name]), maxScalingValue)
		switch {
		case known[name] == nil:
			at.at(name).reject("the key is unknown: use max, min, requests or connections")
			ok = false
		case !isNumber && name != "min":
			at.at(name).reject("write a whole number from 1 to %d", maxScalingValue)
			ok = false
		case !isNumber:
			at.at(name).reject("write a whole number from 1 to %d; to stop the last pod while it is idle, use %s", maxScalingValue, sleepKey)
			ok = false
		default:
			*known[name] = n
		}
	}
	return values, ok
}

func (v scaling) autoscaler(w *workload) object {
	oneStep := autoscalingv2.HPAScalingPolicy{Type: autoscalingv2.PodsScalingPolicy, Value: v.max, PeriodSeconds: policyPeriod}
	spec := autoscalingv2.HorizontalPodAutoscalerSpec{
		ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: deployment, Name: w.name},
		MinReplicas:    new(max(v.min, 1)),
		MaxReplicas:    v.max,
		Behavior: &autoscalingv2.HorizontalPodAutoscalerBehavior{
			ScaleUp: &autoscalingv2.HPAScalingRules{Policies: []autoscalingv2.HPAScalingPolicy{oneStep}},
		},
	}
	if v.requests > 0 {
		spec.Metrics = append(spec.Metrics, perPod(autoscale.OpenRequests, v.requests))
	}
	if v.connections > 0 {
		spec.Metrics = append(spec.Metrics, perPod(autoscale.OpenConnections, v.connections))
	}
	scaler := &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: metav1.ObjectMeta{Labels: w.selector()}, Spec: spec}
	return named(scaler, "autoscaling/v2", "HorizontalPodAutoscaler", w.name)
}

func perPod(metric string, target int32) autoscalingv2.MetricSpec {
	return autoscalingv2.MetricSpec{Type: autoscalingv2.PodsMetricSourceType, Pods: &autoscalingv2.PodsMetricSource{
		Metric: autoscalingv2.MetricIdentifier{Name: metric},
		Target: autoscalingv2.MetricTarget{Type: autoscalingv2.AverageValueMetricType, AverageValue: resource.NewQuantity(int64(target), resource.DecimalSI)},
	}}
}
