package volumeutil

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// Foreign returns the message for a claim that has the name of a pod's ephemeral claim but belongs to something else.
func Foreign(pod *corev1.Pod, c *corev1.PersistentVolumeClaim) string {
	return fmt.Sprintf("PVC %q was not created for pod %q (pod is not owner)", c.Namespace+"/"+c.Name, pod.Namespace+"/"+pod.Name)
}
