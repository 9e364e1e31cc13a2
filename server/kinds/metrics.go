package kinds

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/holt-project/holt/fsm"
)

// These kinds report the resource usage of nodes and pods, in the format of metrics-server.

func nodeMetrics() *Kind {
	return measured("NodeMetrics", "nodes", false,
		func() fsm.Value { return &metricsv1beta1.NodeMetrics{} },
		func() runtime.Object { return &metricsv1beta1.NodeMetricsList{} },
		func(obj fsm.Value) (corev1.ResourceList, metav1.Duration) {
			m := obj.(*metricsv1beta1.NodeMetrics)
			return m.Usage, m.Window
		})
}

func podMetrics() *Kind {
	return measured("PodMetrics", "pods", true,
		func() fsm.Value { return &metricsv1beta1.PodMetrics{} },
		func() runtime.Object { return &metricsv1beta1.PodMetricsList{} },
		func(obj fsm.Value) (corev1.ResourceList, metav1.Duration) {
			m := obj.(*metricsv1beta1.PodMetrics)
			sum := corev1.ResourceList{}
			for _, c := range m.Containers {
				for name, q := range c.Usage {
					q.Add(sum[name])
					sum[name] = q
				}
			}
			return sum, m.Window
		})
}

func measured(kind, resource string, namespaced bool, newBody func() fsm.Value, newList func() runtime.Object,
	usage func(fsm.Value) (corev1.ResourceList, metav1.Duration)) *Kind {
	return &Kind{
		GVK: metricsv1beta1.SchemeGroupVersion.WithKind(kind), Resource: resource, Namespaced: namespaced, Computed: true,
		New: newBody, NewList: newList,
		Columns: []metav1.TableColumnDefinition{
			column("cpu", "string", "The processors that were used"),
			column("memory", "string", "The memory that is used"),
			column("Window", "string", "The time over which the use of processors was measured"),
		},
		Row: func(obj fsm.Value, _ time.Time) []any {
			used, window := usage(obj)
			return []any{fmt.Sprintf("%dm", used.Cpu().MilliValue()), fmt.Sprintf("%dKi", used.Memory().Value()>>10), window.Duration.String()}
		},
	}
}
