package kinds

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodenet"
)

// NetworkKey is the key of the ConfigMap that says which pod traffic is encrypted.
var NetworkKey = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: nodenet.ConfigMap}

// PodEncryption returns the cluster's setting, which is empty if it has none.
func PodEncryption(v fsm.View) nodenet.Encryption {
	o, ok := v.Get(NetworkKey)
	if !ok {
		return ""
	}
	setting, _ := nodenet.ParseSetting(o.Value.(*corev1.ConfigMap).Data) // admission reports the error
	return setting
}
