package keptconfig

import (
	"maps"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

// ForVersion returns an object with the values that the pods of a version get. Package podconfig describes when those are not its own.
func ForVersion(v fsm.View, o *fsm.Object, version string) *fsm.Object {
	earlier, exists := podconfig.For(o.Value.GetAnnotations(), version)
	if !exists {
		return o
	}
	stored, exists := v.Get(fsm.Key{Resource: o.Resource, Namespace: o.Namespace, Name: earlier.Copy})
	if !exists || !mayCopy(o.Key) || !mayCopy(stored.Key) {
		return o
	}
	isItsCopy := stored.Value.GetUID() == earlier.CopyUID && stored.Value.GetAnnotations()[podconfig.CopyOfAnnotation] == o.Name
	if !isItsCopy {
		return o
	}
	value := o.Value.DeepCopyObject().(fsm.Value)
	switch value := value.(type) {
	case *corev1.Secret:
		value.Data = withKeys(value.Data, stored.Value.(*corev1.Secret).Data, earlier.Keys)
	case *corev1.ConfigMap:
		copied := stored.Value.(*corev1.ConfigMap)
		value.Data = withKeys(value.Data, copied.Data, earlier.Keys)
		value.BinaryData = withKeys(value.BinaryData, copied.BinaryData, earlier.Keys)
	}
	return &fsm.Object{Key: o.Key, Revision: o.Revision, Value: value}
}

// withKeys returns the present values, but takes some keys from the copied ones, which may lack them.
func withKeys[V any](present, copied map[string]V, keys []string) map[string]V {
	values := map[string]V{}
	maps.Copy(values, present)
	for _, key := range keys {
		delete(values, key)
		if value, exists := copied[key]; exists {
			values[key] = value
		}
	}
	return values
}
