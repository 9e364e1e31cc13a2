package node

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/linux/slowness"
)

// tellSlow gives the Node the condition of a slow CPU, or removes it if the message is empty. A fast node has the same
// conditions as in Kubernetes.
func tellSlow(s *corev1.NodeStatus, message string, now metav1.Time) {
	if message != "" {
		set(s, slowness.NodeCondition, corev1.ConditionTrue, "AgentWaitsForCPU", message, now)
		return
	}
	s.Conditions = slices.DeleteFunc(s.Conditions, func(c corev1.NodeCondition) bool { return c.Type == slowness.NodeCondition })
}
