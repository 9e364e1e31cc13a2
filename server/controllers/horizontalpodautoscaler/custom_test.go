package horizontalpodautoscaler_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// adapter is an API server that answers one URL.
type adapter struct {
	mu        sync.Mutex
	url, body string
}

func (a *adapter) Serves(gv schema.GroupVersion) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.HasPrefix(a.url, gv.String()+"/")
}

func (a *adapter) Get(_ context.Context, gv schema.GroupVersion, path, query string) ([]byte, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	query, err := url.QueryUnescape(query)
	if asked := fmt.Sprintf("%s/%s?%s", gv, path, query); asked != a.url {
		return nil, errors.New("not found: " + asked)
	}
	return []byte(a.body), err
}

// publish runs one cycle in which the adapter has these items. An item with POD is repeated for each pod.
func (w *world) publish(location, items string) {
	w.t.Helper()
	if strings.Contains(items, "POD") {
		var each []string
		for _, p := range ct.List[*corev1.Pod](w.Cluster) {
			each = append(each, strings.ReplaceAll(items, "POD", p.Name))
		}
		items = strings.Join(each, ",")
	}
	w.adapter.mu.Lock()
	w.adapter.url = location
	w.adapter.body = `{"items": [` + items + `]}`
	w.adapter.mu.Unlock()
	w.cycle()
	synctest.Wait()
	time.Sleep(time.Second)
	w.hpa.Step()
	w.settle()
}

func withSpec(t *testing.T, text string) func(*autoscalingv2.HorizontalPodAutoscalerSpec) {
	return func(s *autoscalingv2.HorizontalPodAutoscalerSpec) {
		s.Metrics = nil
		if err := yaml.UnmarshalStrict([]byte(text), s); err != nil {
			t.Error(err)
		}
	}
}

const (
	queueMetric = `{type: External, external: {metric: {name: queue, selector: {matchLabels: {q: a}}}, target: {type: AverageValue, averageValue: 10}}}`
	queueURL    = "external.metrics.k8s.io/v1beta1/namespaces/default/queue?labelSelector=q=a"
)

func TestMetricsOfOtherAPIServers(t *testing.T) {
	for name, test := range map[string]struct {
		metric, url, items string
		want               int32
	}{
		"pods": {`{type: Pods, pods: {metric: {name: rps, selector: {matchLabels: {verb: get}}}, target: {type: AverageValue, averageValue: 10}}}`,
			"custom.metrics.k8s.io/v1beta2/namespaces/default/pods/*/rps?labelSelector=app=web&metricLabelSelector=verb=get",
			`{"describedObject": {"name": "POD"}, "value": "15"}`, 3},
		"object": {`{type: Object, object: {describedObject: {apiVersion: networking.k8s.io/v1, kind: Ingress, name: main}, metric: {name: rps}, target: {type: Value, value: 10}}}`,
			"custom.metrics.k8s.io/v1beta1/namespaces/default/ingresses.networking.k8s.io/main/rps?", `{"value": "20"}`, 4},
		"own namespace": {`{type: Object, object: {describedObject: {kind: Namespace, name: other}, metric: {name: rps}, target: {type: AverageValue, averageValue: 10}}}`,
			"custom.metrics.k8s.io/v1beta2/namespaces/default/metrics/rps?", `{"value": "30"}`, 3},
		"external":  {queueMetric, queueURL, `{"value": "20"}, {"value": "11"}`, 4},
		"tolerated": {queueMetric, queueURL, `{"value": "21"}`, 2},
		"metrics server": {`{type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 50}}}`,
			"metrics.k8s.io/v1beta1/namespaces/default/pods?labelSelector=app=web",
			`{"metadata": {"name": "POD"}, "containers": [{"name": "c", "usage": {"memory": "75Mi"}}]}`, 3},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, withSpec(t, "metrics: ["+test.metric+"]"), func(w *world) {
				w.publish(test.url, test.items)
				w.size(test.want)
				w.condition(autoscalingv2.ScalingActive, corev1.ConditionTrue, "ValidMetricFound")
			})
		})
	}
}

func TestScalesToZeroAndBack(t *testing.T) {
	spec := "{minReplicas: 0, behavior: {scaleDown: {stabilizationWindowSeconds: 0}}, metrics: [" + queueMetric + "]}"
	inWorld(t, 2, withSpec(t, spec), func(w *world) {
		for _, unusable := range []string{"", "garbage", `{"value": "1e18"}`} {
			w.publish(queueURL, unusable)
			w.size(2)
			w.condition(autoscalingv2.ScalingActive, corev1.ConditionFalse, "FailedGetExternalMetric")
		}
		w.publish(queueURL, `{"value": "0"}`)
		w.size(0)
		w.publish(queueURL, `{"value": "25"}`)
		w.size(3)
		w.condition(autoscalingv2.ScaledToZero, corev1.ConditionFalse, "NotScaledToZero")
	})
	inWorld(t, 0, withSpec(t, spec), func(w *world) { // a user has paused the target
		w.publish(queueURL, `{"value": "25"}`)
		w.size(0)
	})
}
