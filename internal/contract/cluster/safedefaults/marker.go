package safedefaults

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// ConfigMap is the name of the marker in kube-system.
	ConfigMap = "holt-safe-defaults"
	// SupportAnnotation of a Node has the version of an agent that takes part in the switch to encryption. See nodesupport.Lacks.
	SupportAnnotation = "holt.dev/safe-defaults-support"
)

// Marker returns the ConfigMap whose existence is the record.
func Marker() *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: ConfigMap},
		Data: map[string]string{"note": "Holt has turned on the trash of deleted volumes once. " +
			"If you delete this ConfigMap, Holt turns the trash on again."},
	}
}
