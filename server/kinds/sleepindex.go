package kinds

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// BySleep finds the Deployments and StatefulSets that ask to sleep or still have a sleep status. Its values are the namespace,
// and the SelectorValue of each label of the pod template.
const BySleep = "sleep"

func sleepIndex(template func(fsm.Value) *corev1.PodTemplateSpec) map[string]fsm.IndexFunc {
	return map[string]fsm.IndexFunc{BySleep: func(obj fsm.Value) []string {
		if !appsleep.IsRequested(obj.GetAnnotations()) && appsleep.StatusOf(obj).Phase == "" {
			return nil
		}
		values := []string{obj.GetNamespace()}
		for key, value := range template(obj).Labels {
			values = append(values, SelectorValue(obj.GetNamespace(), key, value))
		}
		return values
	}}
}
