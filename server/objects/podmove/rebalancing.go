package podmove

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

// SettingKey identifies the ConfigMap whose existence turns rebalancing on. A new cluster has it, and an upgraded one does not.
var SettingKey = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: "holt-rebalance"}

// Setting returns the ConfigMap that turns rebalancing on.
func Setting() *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: SettingKey.Namespace, Name: SettingKey.Name}}
}
