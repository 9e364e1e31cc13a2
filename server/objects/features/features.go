package features

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

// StandIns means that a server understands the annotations of package podmove. The name is stored, so it never changes.
const StandIns = "stand-ins"

// ComposeRules means that a server applies the rules of package composepod. The name is stored too.
const ComposeRules = "compose-rules"

// Verdicts means that a server applies all rules of package guard. The name is stored too.
const Verdicts = "verdicts"

// RecoveryPoints means that a server knows the recovery points and the trash of namespaces. The name is stored too.
const RecoveryPoints = "recovery-points"

// Key identifies the ConfigMap, whose keys are the features.
var Key = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: "holt-features"}

// Stored returns the ConfigMap, or nil. The caller must not modify it.
func Stored(v fsm.View) *corev1.ConfigMap {
	o, exists := v.Get(Key)
	if !exists {
		return nil
	}
	return o.Value.(*corev1.ConfigMap)
}

// Known reports whether all servers know the feature.
func Known(v fsm.View, feature string) bool {
	stored := Stored(v)
	if stored == nil {
		return false
	}
	_, isListed := stored.Data[feature]
	return isListed
}

// List returns a ConfigMap that lists only this feature.
func List(feature string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: Key.Namespace, Name: Key.Name}, Data: map[string]string{feature: "true"}}
}
