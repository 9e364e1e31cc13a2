package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/kinds"
)

const (
	storageClasses = "storageclasses.storage.k8s.io"
	// The annotations that mark the default class: the current one and its beta predecessor.
	defaultStorageClass     = "storageclass.kubernetes.io/is-default-class"
	betaDefaultStorageClass = "storageclass.beta.kubernetes.io/is-default-class"
)

// The finalizers that keep a volume or a claim until nothing uses it.
const (
	ClaimProtection      = "kubernetes.io/pvc-protection"
	VolumeProtection     = "kubernetes.io/pv-protection"
	AttributesProtection = "kubernetes.io/vac-protection"
)

// DefaultStorageClass returns the step that assigns the cluster's default class, if there is one, to a new
// PersistentVolumeClaim without a class. If there are several defaults, the newest wins. The class "" explicitly asks for
// no class.
func DefaultStorageClass() Step {
	return func(_ context.Context, a *Attributes) error {
		c, ok := a.Object.(*corev1.PersistentVolumeClaim)
		if !ok || a.Operation != Create || a.Subresource != "" || c.Spec.StorageClassName != nil {
			return nil
		}
		if _, named := c.Annotations[corev1.BetaStorageClassAnnotation]; named {
			return nil
		}
		if class, ok := newestDefault[*storagev1.StorageClass](a, storageClasses, defaultStorageClass, betaDefaultStorageClass); ok {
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
			addFinalizer(a.Object, VolumeProtection)
		case *corev1.PersistentVolumeClaim:
			addFinalizer(a.Object, ClaimProtection)
		case *storagev1.VolumeAttributesClass:
			addFinalizer(a.Object, AttributesProtection)
		}
		return nil
	}
}

func addFinalizer(obj fsm.Value, finalizer string) {
	if have := obj.GetFinalizers(); !slices.Contains(have, finalizer) {
		obj.SetFinalizers(append(slices.Clone(have), finalizer))
	}
}

// ClaimResize returns the step that lets a claim grow only if it is bound and its class allows volume expansion.
func ClaimResize() Step {
	return func(_ context.Context, a *Attributes) error {
		c, ok := a.Object.(*corev1.PersistentVolumeClaim)
		old, updated := a.Old.(*corev1.PersistentVolumeClaim)
		if !ok || !updated || a.Subresource != "" {
			return nil
		}
		grows := c.Spec.Resources.Requests.Storage().Cmp(*old.Spec.Resources.Requests.Storage()) > 0
		if !grows {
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
		expandable := class != nil && class.AllowVolumeExpansion != nil && *class.AllowVolumeExpansion
		if name == "" || name != classOf(old) || !expandable {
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

// RecordInUse is the step that rejects deleting a VolumeCopies object while its PersistentVolume exists, or while it is the
// source of a copy in progress, because the agents would remove the data.
func RecordInUse(_ context.Context, a *Attributes) error {
	record, ok := a.Old.(*copies.VolumeCopies)
	if !ok || a.Operation != Delete || record.DeletionTimestamp != nil {
		return nil
	}
	if _, used := a.View.Get(fsm.Key{Resource: "persistentvolumes", Name: record.Name}); used {
		return a.Forbid(fmt.Errorf("it holds the data of %s; if you no longer need that data, delete the PVC and the PersistentVolume first",
			volumeTitle(a, record.Name)))
	}
	for o := range a.View.ByIndex(copies.Store, kinds.BySource, record.Name) {
		return a.Forbid(fmt.Errorf("%s is being copied from it; wait for the copy to finish", o.Name))
	}
	return nil
}
