package volumeutil

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// Foreign says that a claim has the name of one that is to be made for the pod.
func Foreign(pod *corev1.Pod, c *corev1.PersistentVolumeClaim) string {
	return fmt.Sprintf("PVC %q was not created for pod %q (pod is not owner)", c.Namespace+"/"+c.Name, pod.Namespace+"/"+pod.Name)
}
