package keptconfig

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

// ForVersion returns an object with the values that the pods of a version get. Package podconfig describes when those are not its own.
func ForVersion(v fsm.View, o *fsm.Object, version string) *fsm.Object {
	change, isWithheld := podconfig.Withheld(o.Value.GetAnnotations(), version)
	if !isWithheld {
		return o
	}
	lastGood, exists := v.Get(fsm.Key{Resource: o.Resource, Namespace: o.Namespace, Name: change.Copy})
	if !exists || !mayCopy(o.Key) || !mayCopy(lastGood.Key) {
		return o
	}
	isItsCopy := lastGood.Value.GetUID() == change.CopyUID && lastGood.Value.GetAnnotations()[podconfig.CopyOfAnnotation] == o.Name
	if !isItsCopy {
		return o
	}
	value := o.Value.DeepCopyObject().(fsm.Value)
	switch good := lastGood.Value.(type) {
	case *corev1.Secret:
		value.(*corev1.Secret).Data = good.Data
	case *corev1.ConfigMap:
		value.(*corev1.ConfigMap).Data = good.Data
		value.(*corev1.ConfigMap).BinaryData = good.BinaryData
	}
	return &fsm.Object{Key: o.Key, Revision: o.Revision, Value: value}
}
