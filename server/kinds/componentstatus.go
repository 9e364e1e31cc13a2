package kinds

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
)

func componentStatus() *Kind {
	return &Kind{
		GVK:      corev1.SchemeGroupVersion.WithKind("ComponentStatus"),
		Resource: "componentstatuses", Singular: "componentstatus", ShortNames: []string{"cs"},
		Computed: true,
		New:      func() fsm.Value { return &corev1.ComponentStatus{} },
		NewList:  func() runtime.Object { return &corev1.ComponentStatusList{} },
		Columns: []metav1.TableColumnDefinition{
			column("Status", "string", "Whether the component is healthy"),
			column("Message", "string", "The answer of the component"),
			column("Error", "string", "Why the component is not healthy"),
		},
		Row: func(obj fsm.Value, _ time.Time) []any {
			for _, c := range obj.(*corev1.ComponentStatus).Conditions {
				if c.Status == corev1.ConditionTrue {
					return []any{"Healthy", c.Message, c.Error}
				}
				if c.Status == corev1.ConditionFalse {
					return []any{"Unhealthy", c.Message, c.Error}
				}
			}
			return []any{"Unknown", "", ""}
		},
	}
}
