package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/server/kinds"
)

const (
	storageClasses = "storageclasses.storage.k8s.io"
	// The annotations that mark the default class: today's, and the one of old.
	defaultStorageClass     = "storageclass.kubernetes.io/is-default-class"
	betaDefaultStorageClass = "storageclass.beta.kubernetes.io/is-default-class"
)

// The finalizers that keep a volume or a claim until nothing uses it.
const (
	ClaimProtection      = "kubernetes.io/pvc-protection"
	VolumeProtection     = "kubernetes.io/pv-protection"
	AttributesProtection = "kubernetes.io/vac-protection"
)

// DefaultStorageClass returns the step that gives a new claim which names no class the cluster's default one, if there is
// any: of several the newest. A claim of the class "" asks for none.
func DefaultStorageClass() Step {
	return func(_ context.Context, a *Attributes) error {
		c, ok := a.Object.(*corev1.PersistentVolumeClaim)
		if !ok || a.Operation != Create || a.Subresource != "" || c.Spec.StorageClassName != nil {
			return nil
		}
		if _, named := c.Annotations[corev1.BetaStorageClassAnnotation]; named {
			return nil
		}
		if class, ok := newest[*storagev1.StorageClass](a, storageClasses, defaultStorageClass, betaDefaultStorageClass); ok {
			name := class.Name
			c.Spec.StorageClassName = &name
		}
		return nil
	}
}

// StorageInUseProtection returns the step that gives new volumes, claims and attribute classes the finalizer that keeps
// them for as long as they are in use.
func StorageInUseProtection() Step {
	return func(_ context.Context, a *Attributes) error {
		if a.Operation != Create || a.Subresource != "" {
			return nil
		}
		switch a.Object.(type) {
		case *corev1.PersistentVolume:
			protect(a.Object, VolumeProtection)
		case *corev1.PersistentVolumeClaim:
			protect(a.Object, ClaimProtection)
		case *storagev1.VolumeAttributesClass:
			protect(a.Object, AttributesProtection)
		}
		return nil
	}
}

func protect(obj fsm.Value, finalizer string) {
	if have := obj.GetFinalizers(); !slices.Contains(have, finalizer) {
		obj.SetFinalizers(append(slices.Clone(have), finalizer))
	}
}

// ClaimResize returns the step that lets a claim grow only once it is bound, and only if its class says that its volumes
// can.
func ClaimResize() Step {
	return func(_ context.Context, a *Attributes) error {
		c, ok := a.Object.(*corev1.PersistentVolumeClaim)
		old, updated := a.Old.(*corev1.PersistentVolumeClaim)
		if !ok || !updated || a.Subresource != "" || c.Spec.Resources.Requests.Storage().Cmp(*old.Spec.Resources.Requests.Storage()) <= 0 {
			return nil
		}
		if old.Status.Phase != corev1.ClaimBound {
			//lint:ignore ST1005 Kubernetes' words
			return a.Forbid(errors.New("Only bound persistent volume claims can be expanded"))
		}
		name := classOf(c)
		class, found := find[*storagev1.StorageClass](a, fsm.Key{Resource: storageClasses, Name: name})
		if !found {
			class = localvolume.ImplicitClass(name)
		}
		if name == "" || name != classOf(old) || class == nil || class.AllowVolumeExpansion == nil || !*class.AllowVolumeExpansion {
			return a.Forbid(errors.New("only dynamically provisioned pvc can be resized and " +
				"the storageclass that provisions the pvc must support resize"))
		}
		return nil
	}
}

func classOf(c *corev1.PersistentVolumeClaim) string {
	if class, annotated := c.Annotations[corev1.BetaStorageClassAnnotation]; annotated {
		return class
	}
	if c.Spec.StorageClassName != nil {
		return *c.Spec.StorageClassName
	}
	return ""
}

// RecordInUse is the step that refuses to delete the VolumeCopies of a PersistentVolume, or of a source that is being copied.
// The agents would remove the data.
func RecordInUse(_ context.Context, a *Attributes) error {
	record, ok := a.Old.(*copies.VolumeCopies)
	if !ok || a.Operation != Delete || record.DeletionTimestamp != nil {
		return nil
	}
	if _, used := a.View.Get(fsm.Key{Resource: "persistentvolumes", Name: record.Name}); used {
		return a.Forbid(fmt.Errorf("it has the data of %s; delete the claim and the PersistentVolume first", volumeTitle(a, record.Name)))
	}
	for o := range a.View.ByIndex(copies.Store, kinds.BySource, record.Name) {
		return a.Forbid(fmt.Errorf("%s is being copied from it; wait for that", o.Name))
	}
	return nil
}
