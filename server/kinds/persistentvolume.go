package kinds

import (
	"path"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/warnings"
)

func persistentVolume() *Kind {
	gvk := corev1.SchemeGroupVersion.WithKind("PersistentVolume")
	newBody := func() fsm.Value { return &corev1.PersistentVolume{} }
	spec := corev1.PersistentVolumeSpec{}.SwaggerDoc()
	status := corev1.PersistentVolumeStatus{}.SwaggerDoc()
	return &Kind{
		GVK:      gvk,
		Resource: "persistentvolumes", Singular: "persistentvolume", ShortNames: []string{"pv"},
		New:      newBody,
		NewList:  func() runtime.Object { return &corev1.PersistentVolumeList{} },
		Warnings: warn(warnings.PersistentVolume),
		Default:  defaultPersistentVolume,
		Prepare: preparer[*corev1.PersistentVolume]{
			initStatus: func(v *corev1.PersistentVolume) {
				created := v.CreationTimestamp
				v.Status = corev1.PersistentVolumeStatus{Phase: corev1.VolumePending, LastPhaseTransitionTime: &created}
			},
			keepStatus: func(v, old *corev1.PersistentVolume) { v.Status = old.Status },
		}.prepare,
		Validate:       validatePersistentVolume,
		ValidateUpdate: validatePersistentVolumeUpdate,
		Subresources: map[string]Subresource{
			"status": statusSubresource(gvk, newBody, func(v, body *corev1.PersistentVolume) field.ErrorList {
				since := v.Status.LastPhaseTransitionTime
				phase := v.Status.Phase
				v.Status = body.Status
				setDefault(&v.Status.Phase, corev1.VolumePending)
				if v.Status.LastPhaseTransitionTime == nil && v.Status.Phase == phase {
					v.Status.LastPhaseTransitionTime = since
				}
				return nil
			}),
		},
		// An agent selects on this field to watch only the local volumes on its own node.
		Fields: func(obj fsm.Value) fields.Set {
			return fields.Set{localvolume.NodeField: localvolume.NodeOf(obj.(*corev1.PersistentVolume))}
		},
		Indexes: map[string]fsm.IndexFunc{ByClaim: claimOfVolume, ByCSIVolume: csiVolumeOf, ByLocalNode: nodeOfLocalVolume},
		Columns: []metav1.TableColumnDefinition{
			column("Capacity", "string", spec["capacity"]),
			column("Access Modes", "string", spec["accessModes"]),
			column("Reclaim Policy", "string", spec["persistentVolumeReclaimPolicy"]),
			column("Status", "string", status["phase"]),
			column("Claim", "string", spec["claimRef"]),
			column("StorageClass", "string", "StorageClass of the pv"),
			column("VolumeAttributesClass", "string", "VolumeAttributesClass of the pv"),
			column("Reason", "string", status["reason"]),
			ageColumn(),
			wide("VolumeMode", "string", spec["volumeMode"]),
		},
		Row: persistentVolumeRow,
	}
}

// ByClaim is the index of volumes by the claims, as namespace/name, that they are bound to or reserved for. Pods have
// this index too, by the claims that they use.
const ByClaim = "claim"

// ByCSIVolume is the index of volumes and VolumeAttachments by attachment.VolumeName. Two volumes may have the same value.
const ByCSIVolume = "csiVolume"

func csiVolumeOf(obj fsm.Value) []string {
	if source := obj.(*corev1.PersistentVolume).Spec.CSI; source != nil {
		return []string{string(attachment.VolumeName(source))}
	}
	return nil
}

func claimOfVolume(obj fsm.Value) []string {
	if ref := obj.(*corev1.PersistentVolume).Spec.ClaimRef; ref != nil {
		return []string{ref.Namespace + "/" + ref.Name}
	}
	return nil
}

func defaultPersistentVolume(obj fsm.Value) {
	v := obj.(*corev1.PersistentVolume)
	setDefault(&v.Status.Phase, corev1.VolumePending)
	setDefault(&v.Spec.PersistentVolumeReclaimPolicy, corev1.PersistentVolumeReclaimRetain)
	setDefaultPointer(&v.Spec.VolumeMode, corev1.PersistentVolumeFilesystem)
	podrules.RoundUp(v.Spec.Capacity)
	if v.Spec.HostPath != nil {
		setDefaultPointer(&v.Spec.HostPath.Type, corev1.HostPathUnset)
	}
	if v.Spec.ISCSI != nil {
		setDefault(&v.Spec.ISCSI.ISCSIInterface, "default")
	}
	if rbd := v.Spec.RBD; rbd != nil {
		setDefault(&rbd.RBDPool, "rbd")
		setDefault(&rbd.RadosUser, "admin")
		setDefault(&rbd.Keyring, "/etc/ceph/keyring")
	}
	if s := v.Spec.ScaleIO; s != nil {
		setDefault(&s.StorageMode, "ThinProvisioned")
		setDefault(&s.FSType, "xfs")
	}
	if disk := v.Spec.AzureDisk; disk != nil {
		setDefaultPointer(&disk.CachingMode, corev1.AzureDataDiskCachingReadWrite)
		setDefaultPointer(&disk.Kind, corev1.AzureSharedBlobDisk)
		setDefaultPointer(&disk.FSType, "ext4")
		setDefaultPointer(&disk.ReadOnly, false)
	}
}

func validatePersistentVolumeUpdate(obj, before fsm.Value) field.ErrorList {
	v := obj.(*corev1.PersistentVolume)
	old := before.(*corev1.PersistentVolume)
	var errs field.ErrorList
	move := localvolume.MoveOf(old)
	if move.Active && v.Spec.Local != nil && localvolume.NodeOf(v) == move.To { // the last step of holt volume move
		old = localvolume.Moved(old, path.Dir(v.Spec.Local.Path))
	}
	if isAdoption(v, old) {
		old = localvolume.Adopted(old, localvolume.MoveOf(v).ID, localvolume.NodeOf(v), path.Dir(v.Spec.Local.Path))
	}
	source := v.Spec.PersistentVolumeSource
	oldCSI := old.Spec.CSI
	newCSI := source.CSI
	if oldCSI != nil && newCSI != nil && oldCSI.ControllerExpandSecretRef == nil {
		driver := *newCSI // that secret may be added later
		driver.ControllerExpandSecretRef = nil
		source.CSI = &driver
	}
	if !equality.Semantic.DeepEqual(source, old.Spec.PersistentVolumeSource) {
		errs = append(errs, field.Forbidden(field.NewPath("spec", "persistentvolumesource"),
			"spec.persistentvolumesource is immutable after creation"))
	}
	errs = append(errs, apivalidation.ValidateImmutableField(v.Spec.VolumeMode, old.Spec.VolumeMode, field.NewPath("volumeMode"))...)
	if old.Spec.NodeAffinity != nil {
		errs = append(errs, apivalidation.ValidateImmutableField(v.Spec.NodeAffinity, old.Spec.NodeAffinity, field.NewPath("nodeAffinity"))...)
	}
	if old.Spec.VolumeAttributesClassName != nil && v.Spec.VolumeAttributesClassName == nil {
		errs = append(errs, field.Forbidden(field.NewPath("spec", "volumeAttributesClassName"),
			"update from non-nil value to nil is forbidden"))
	}
	return errs
}

// isAdoption reports whether an update is holt volume adopt pointing a local volume to a directory that exists already.
func isAdoption(v, old *corev1.PersistentVolume) bool {
	m := localvolume.MoveOf(v)
	isNew := m.Adopted && !m.Active && m.ID != localvolume.MoveOf(old).ID
	return isNew && localvolume.NodeOf(old) != "" && m.To == localvolume.NodeOf(v)
}

func persistentVolumeRow(obj fsm.Value, now time.Time) []any {
	v := obj.(*corev1.PersistentVolume)
	claim := ""
	phase := string(v.Status.Phase)
	if ref := v.Spec.ClaimRef; ref != nil {
		claim = ref.Namespace + "/" + ref.Name
	}
	if v.DeletionTimestamp != nil {
		phase = "Terminating"
	}
	class, annotated := v.Annotations[corev1.BetaStorageClassAnnotation]
	if !annotated {
		class = v.Spec.StorageClassName
	}
	return []any{
		v.Spec.Capacity.Storage().String(), accessModes(v.Spec.AccessModes), string(v.Spec.PersistentVolumeReclaimPolicy),
		phase, claim, class, orUnset(v.Spec.VolumeAttributesClassName), v.Status.Reason, age(obj, now),
		orUnset(v.Spec.VolumeMode),
	}
}

// ByLocalNode indexes local PersistentVolumes by the node that has their directory. All other volumes are under the empty
// name.
const ByLocalNode = "folder"

func nodeOfLocalVolume(obj fsm.Value) []string {
	return []string{localvolume.NodeOf(obj.(*corev1.PersistentVolume))}
}
