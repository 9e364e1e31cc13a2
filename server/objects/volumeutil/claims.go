package volumeutil

import (
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
)

// Resources as the store names them.
const (
	Claims  = "persistentvolumeclaims"
	Volumes = "persistentvolumes"
	Classes = "storageclasses.storage.k8s.io"
)

// Annotations of claims and volumes, as Kubernetes names them.
const (
	// BindCompleted marks a claim that has been bound. If its volume disappears, the claim becomes Lost.
	BindCompleted = "pv.kubernetes.io/bind-completed"
	// BoundByController marks a claim or volume that was bound by the controller instead of by a user.
	BoundByController = "pv.kubernetes.io/bound-by-controller"
	// StorageProvisioner of a claim asks that provisioner for a volume.
	StorageProvisioner = "volume.kubernetes.io/storage-provisioner"
	// BetaStorageProvisioner is its older name.
	BetaStorageProvisioner = "volume.beta.kubernetes.io/storage-provisioner"
	// NoProvisioner is the provisioner of classes whose volumes are made by hand.
	NoProvisioner = "kubernetes.io/no-provisioner"
)

// ClassName is the name of a claim's storage class; empty if it wants none.
func ClassName(c *corev1.PersistentVolumeClaim) string {
	if name, annotated := c.Annotations[corev1.BetaStorageClassAnnotation]; annotated {
		return name
	}
	if c.Spec.StorageClassName != nil {
		return *c.Spec.StorageClassName
	}
	return ""
}

// VolumeClass is the name of a volume's storage class.
func VolumeClass(pv *corev1.PersistentVolume) string {
	if name, annotated := pv.Annotations[corev1.BetaStorageClassAnnotation]; annotated {
		return name
	}
	return pv.Spec.StorageClassName
}

// Class returns the storage class, which may be implicit, or nil if there is none.
func Class(v fsm.View, name string) *storagev1.StorageClass {
	if class := get[*storagev1.StorageClass](v, fsm.Key{Resource: Classes, Name: name}); class != nil {
		return class
	}
	return localvolume.ImplicitClass(name)
}

// Claim returns the claim, or nil.
func Claim(v fsm.View, namespace, name string) *corev1.PersistentVolumeClaim {
	return get[*corev1.PersistentVolumeClaim](v, fsm.Key{Resource: Claims, Namespace: namespace, Name: name})
}

// Volume returns the volume, or nil.
func Volume(v fsm.View, name string) *corev1.PersistentVolume {
	return get[*corev1.PersistentVolume](v, fsm.Key{Resource: Volumes, Name: name})
}

func get[T fsm.Value](v fsm.View, key fsm.Key) (zero T) {
	o, ok := v.Get(key)
	if !ok {
		return zero
	}
	value, ok := o.Value.(T)
	if !ok {
		return zero
	}
	return value
}

// Delayed reports whether the claim is bound only once a pod needs it.
func Delayed(v fsm.View, c *corev1.PersistentVolumeClaim) bool {
	class := Class(v, ClassName(c))
	return class != nil && class.VolumeBindingMode != nil && *class.VolumeBindingMode == storagev1.VolumeBindingWaitForFirstConsumer
}

// FullyBound reports whether the binding of the claim is complete.
func FullyBound(c *corev1.PersistentVolumeClaim) bool {
	return c.Spec.VolumeName != "" && Has(c, BindCompleted)
}

// Has reports whether the object has the annotation, with whatever value.
func Has(obj metav1.Object, annotation string) bool {
	_, ok := obj.GetAnnotations()[annotation]
	return ok
}

// Annotate sets an annotation.
func Annotate(obj metav1.Object, key, value string) {
	all := obj.GetAnnotations()
	if all == nil {
		all = map[string]string{}
	}
	all[key] = value
	obj.SetAnnotations(all)
}

// Reference returns the value for a volume's claimRef that points to the claim.
func Reference(c *corev1.PersistentVolumeClaim) *corev1.ObjectReference {
	return &corev1.ObjectReference{Kind: "PersistentVolumeClaim", APIVersion: "v1", Namespace: c.Namespace, Name: c.Name,
		UID: c.UID, ResourceVersion: c.ResourceVersion}
}

// Reserves reports whether the volume is for the claim: bound to it, or reserved for one of its name.
func Reserves(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	ref := pv.Spec.ClaimRef
	return ref != nil && ref.Name == c.Name && ref.Namespace == c.Namespace && (ref.UID == "" || ref.UID == c.UID)
}

// ClaimOf returns the name of the claim behind a pod's volume, or "" if there is none. ephemeral reports whether the claim
// is created for the pod.
func ClaimOf(pod *corev1.Pod, volume *corev1.Volume) (name string, ephemeral bool) {
	switch {
	case volume.PersistentVolumeClaim != nil:
		return volume.PersistentVolumeClaim.ClaimName, false
	case volume.Ephemeral != nil:
		return pod.Name + "-" + volume.Name, true
	}
	return "", false
}

// BoundClaim returns the volume's claim if both name each other, or nil. The volume may be nil.
func BoundClaim(v fsm.View, pv *corev1.PersistentVolume) *corev1.PersistentVolumeClaim {
	if pv == nil || pv.Spec.ClaimRef == nil {
		return nil
	}
	ref := pv.Spec.ClaimRef
	if c := Claim(v, ref.Namespace, ref.Name); c != nil && c.UID == ref.UID && c.Spec.VolumeName == pv.Name {
		return c
	}
	return nil
}
