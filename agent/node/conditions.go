package node

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/plaintext"
)

// setProblem gives the Node one of Holt's own conditions, or removes it if the message is empty. A healthy node has the same
// conditions as in Kubernetes.
func setProblem(s *corev1.NodeStatus, t corev1.NodeConditionType, reason, message string, now metav1.Time) {
	if message != "" {
		set(s, t, corev1.ConditionTrue, reason, message, now)
		return
	}
	s.Conditions = slices.DeleteFunc(s.Conditions, func(c corev1.NodeCondition) bool { return c.Type == t })
}

// problemText is empty for nil. It cuts the text, because the kernel can return an error for each rule.
func problemText(err error) string {
	if err == nil {
		return ""
	}
	return plaintext.Truncate(strings.ReplaceAll(err.Error(), "\n", "; "), 1000)
}
