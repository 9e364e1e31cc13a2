package volume

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"path"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// This file creates and changes the records of an adoption.

const (
	// adoptingAnnotation of a PersistentVolume has the reclaim policy that it gets once its claim is bound. Until then the
	// policy is Retain, because the leader deletes a volume whose claim has been bound to another one in the meantime.
	// The annotation also lets holt volume list show an adoption that was interrupted.
	adoptingAnnotation = "volumes.holt.dev/adopting"
	mib                = 1 << 20
)

// pointRecords makes the volume's records point to the chosen data, and reserves its PersistentVolume for the claim.
// Afterwards, a.v has the stored records.
func (a *adopter) pointRecords(ctx context.Context) error {
	var err error
	switch {
	case len(a.chosen) == 0:
		err = a.acceptOldCopy(ctx)
	case a.chosen[0].Image != nil:
		err = a.pointRecord(ctx)
	case a.v.pv != nil:
		err = a.pointDirectory(ctx)
	}
	if err != nil {
		return err
	}
	switch {
	case a.v.snapshot():
	case a.v.pv == nil:
		err = a.createVolume(ctx)
	default:
		err = a.reserveVolume(ctx)
	}
	if err != nil {
		return err
	}
	a.v, err = a.lookUp(ctx, a.Volume)
	switch {
	case err != nil || a.v.snapshot():
		return err
	case a.v.pv == nil || !a.v.records().Exists():
		return fmt.Errorf("volume %s was deleted in the meantime", a.Volume)
	}
	return a.checkReserved(a.v.pv)
}

// acceptOldCopy lets pods use the copy that a restore has pointed the volume to, although it was last used on another node.
func (a *adopter) acceptOldCopy(ctx context.Context) error {
	records := a.v.records()
	if records.LastUsedOn() == "" {
		return nil
	}
	// Do not repeat this write after a conflict, because the choice was made for the records as they were read.
	delete(records.Locator().GetAnnotations(), volumedata.LastUsedOnAnnotation)
	if a.v.record != nil {
		return a.API.Update(ctx, copies.Resource, a.v.record, "")
	}
	return a.API.Update(ctx, volumes, a.v.pv, "")
}

// checkReserved fails unless the PersistentVolume is reserved for the claim.
func (a *adopter) checkReserved(pv *corev1.PersistentVolume) error {
	if ref := pv.Spec.ClaimRef; ref == nil || ref.Namespace != a.Namespace || ref.Name != a.Claim {
		return fmt.Errorf("volume %s was given to another PVC in the meantime; see holt volume list", a.Volume)
	}
	return nil
}

// checkUnchanged fails if the PersistentVolume has been deleted, or has changed hands, since the adoption checked it.
func (a *adopter) checkUnchanged(pv *corev1.PersistentVolume) error {
	if (stored{pv: pv}).beingDeleted() {
		return errBeingDeleted(a.Volume)
	}
	if equality.Semantic.DeepEqual(pv.Spec.ClaimRef, a.v.pv.Spec.ClaimRef) {
		return nil
	}
	return a.checkReserved(pv)
}

// volumesDir returns the directory in which the chosen node keeps its local volumes.
func (a *adopter) volumesDir() (string, error) {
	node := a.chosen[0].Node
	dir := a.disks.nodes[node].Annotations[localvolume.PathAnnotation]
	if dir == "" {
		return "", fmt.Errorf("node %s does not report where it keeps local volumes; restart its agent", node)
	}
	return dir, nil
}

func (a *adopter) pointDirectory(ctx context.Context) error {
	dir, err := a.volumesDir()
	if err != nil {
		return err
	}
	id := rand.Text()
	return a.changeVolume(ctx, a.Volume, func(pv *corev1.PersistentVolume) error {
		if localvolume.MoveOf(pv).ID != id {
			*pv = *localvolume.Adopted(pv, id, a.chosen[0].Node, dir)
		}
		delete(pv.Annotations, volumedata.LastUsedOnAnnotation)
		return a.checkUnchanged(pv)
	})
}

// pointRecord creates the VolumeCopies object, or replaces its copies. The agents of the old copies keep their disk images.
func (a *adopter) pointRecord(ctx context.Context) error {
	image := a.chosen[0].Image
	record := &copies.VolumeCopies{
		ObjectMeta: metav1.ObjectMeta{Name: a.Volume, Annotations: map[string]string{volumedata.LabelAnnotation: a.label().Encode()}},
		Spec:       copies.Spec{FSType: a.fsType()},
	}
	if a.v.record != nil {
		record = a.v.record.DeepCopy()
		delete(record.Annotations, volumedata.LastUsedOnAnnotation)
	}
	spec := &record.Spec
	spec.Request = max(spec.Request, roundToMiB(max(a.imageBytes(), a.claimBytes())))
	if spec.Capacity == 0 {
		spec.Capacity = a.filledBytes()
	}
	if a.isReplicated() {
		if err := a.setReplicas(ctx, spec); err != nil {
			return err
		}
	} else {
		spec.LastMove = max(spec.NextID(), image.ID+1)
		spec.Copies = []copies.Copy{{Node: a.chosen[0].Node, ID: spec.LastMove, State: copies.Current, Size: image.Size}}
	}

	// Do not repeat this write after a conflict, because the choice of the data was made for the record as it was read.
	var err error
	if a.v.record == nil {
		err = a.API.Create(ctx, copies.Resource, record)
	} else {
		err = a.API.Update(ctx, copies.Resource, record, "")
	}
	a.v.record = record
	return err
}

func roundToMiB(bytes int64) int64 { return (bytes + mib - 1) / mib * mib }

// claimRef reserves a volume for the claim. It has no UID if the claim is yet to be created.
func (a *adopter) claimRef() *corev1.ObjectReference {
	ref := &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: a.Namespace, Name: a.Claim}
	if a.claim != nil && !a.replacesClaim() {
		ref.UID = a.claim.UID
	}
	return ref
}

// fitClaim makes a PersistentVolume satisfy the claim's access modes and size. A disk image grows once its claim is bound.
func (a *adopter) fitClaim(pv *corev1.PersistentVolume) {
	pv.Spec.ClaimRef = a.claimRef()
	if a.claim == nil {
		return
	}
	pv.Spec.AccessModes = a.claim.Spec.AccessModes
	pv.Spec.VolumeAttributesClassName = cmp.Or(a.claim.Spec.VolumeAttributesClassName, pv.Spec.VolumeAttributesClassName)
	if pv.Spec.Capacity.Storage().Value() < a.claimBytes() {
		pv.Spec.Capacity = storage(a.claimBytes())
	}
}

func storage(bytes int64) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(bytes, resource.BinarySI)}
}

// reserveVolume reserves an existing PersistentVolume for the claim, unless the claim has it already.
func (a *adopter) reserveVolume(ctx context.Context) error {
	if ref := a.v.pv.Spec.ClaimRef; ref != nil && ref.UID != "" && ref.UID == a.claimRef().UID {
		return nil
	}
	if err := a.growRecord(ctx); err != nil {
		return err
	}
	return a.changeVolume(ctx, a.Volume, func(pv *corev1.PersistentVolume) error {
		if err := a.checkUnchanged(pv); err != nil {
			return err
		}
		if pv.Annotations[adoptingAnnotation] == "" {
			metav1.SetMetaDataAnnotation(&pv.ObjectMeta, adoptingAnnotation, string(pv.Spec.PersistentVolumeReclaimPolicy))
		}
		pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
		delete(pv.Annotations, volumedata.EphemeralAnnotation) // or its next deletion would skip the trash
		a.fitClaim(pv)
		return nil
	})
}

// growRecord makes a disk image as large as the claim asks for, so that the PersistentVolume's capacity becomes true.
func (a *adopter) growRecord(ctx context.Context) error {
	request := roundToMiB(a.claimBytes())
	if a.v.record == nil || a.v.record.Spec.Request >= request {
		return nil
	}
	return a.change(ctx, a.Volume, func(s *copies.Spec) error {
		s.Request = max(s.Request, request)
		return nil
	})
}

// createVolume creates the PersistentVolume as the leader would have provisioned it.
func (a *adopter) createVolume(ctx context.Context) error {
	if err := a.growRecord(ctx); err != nil {
		return err
	}
	label := a.label()
	policy := corev1.PersistentVolumeReclaimDelete
	if label.Retain || label.Class == "" { // data without a label may have had the policy Retain
		policy = corev1.PersistentVolumeReclaimRetain
	}
	pv := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: a.Volume, Annotations: map[string]string{adoptingAnnotation: string(policy)}},
		Spec: corev1.PersistentVolumeSpec{
			AccessModes:                   []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Capacity:                      storage(a.bytes()),
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain,
			StorageClassName:              a.class(),
			VolumeMode:                    new(a.volumeMode()),
		},
	}
	var err error
	if a.v.record == nil {
		err = a.describeDirectory(pv)
	} else {
		err = a.describeImage(ctx, pv)
	}
	if err != nil {
		return err
	}
	a.fitClaim(pv)
	maps.Copy(pv.Annotations, a.marks)
	err = a.API.Create(ctx, volumes, pv)
	if apierrors.IsAlreadyExists(err) { // the leader has provisioned it from the new record, for the claim that it is named after
		return nil
	}
	return err
}

func (a *adopter) describeDirectory(pv *corev1.PersistentVolume) error {
	dir, err := a.volumesDir()
	if err != nil {
		return err
	}
	node := a.chosen[0].Node
	pv.Finalizers = []string{localvolume.Finalizer}
	pv.Annotations[localvolume.ProvisionedBy] = localvolume.Provisioner
	pv.Annotations[localvolume.NodeAnnotation] = node
	pv.Annotations[localvolume.MadeAnnotation] = "true"
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: path.Join(dir, a.Volume)}
	pv.Spec.NodeAffinity = localvolume.Affinity(node)
	return nil
}

func (a *adopter) describeImage(ctx context.Context, pv *corev1.PersistentVolume) error {
	pv.Finalizers = []string{copies.Finalizer}
	pv.Annotations[localvolume.ProvisionedBy] = copies.Driver
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: a.Volume, FSType: a.fsType()}

	var class storagev1.StorageClass
	err := a.API.Get(ctx, storageClasses, "", pv.Spec.StorageClassName, &class)
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	pv.Spec.MountOptions = class.MountOptions
	return nil
}
