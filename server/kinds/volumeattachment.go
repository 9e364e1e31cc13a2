package kinds

import (
	"math"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// The largest metadata of an attachment, and the longest message of its errors, in bytes.
const (
	maxAttachmentMetadata = 256 << 10
	maxVolumeError        = 1024
)

func volumeAttachment() *Kind {
	gvk := storagev1.SchemeGroupVersion.WithKind("VolumeAttachment")
	newBody := func() fsm.Value { return &storagev1.VolumeAttachment{} }
	spec := storagev1.VolumeAttachmentSpec{}.SwaggerDoc()
	return &Kind{
		GVK:      gvk,
		Resource: "volumeattachments", Singular: "volumeattachment",
		RequiresResourceVersion: true,
		New:                     newBody,
		NewList:                 func() runtime.Object { return &storagev1.VolumeAttachmentList{} },
		Prepare: preparer[*storagev1.VolumeAttachment]{
			initStatus: func(a *storagev1.VolumeAttachment) { a.Status = storagev1.VolumeAttachmentStatus{} },
			keepStatus: func(a, old *storagev1.VolumeAttachment) { a.Status = old.Status },
		}.prepare,
		Validate: func(obj fsm.Value) field.ErrorList {
			return validateAttachment(&obj.(*storagev1.VolumeAttachment).Spec, field.NewPath("spec"))
		},
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*storagev1.VolumeAttachment).Spec, old.(*storagev1.VolumeAttachment).Spec, field.NewPath("spec"))
		},
		Subresources: map[string]Subresource{"status": statusOnlySubresource(gvk, newBody, takeAttachmentStatus)},
		Indexes: map[string]fsm.IndexFunc{
			ByNode:      func(obj fsm.Value) []string { return []string{obj.(*storagev1.VolumeAttachment).Spec.NodeName} },
			ByCSIVolume: func(obj fsm.Value) []string { return []string{obj.GetAnnotations()[attachment.VolumeAnnotation]} },
		},
		Columns: []metav1.TableColumnDefinition{
			{Name: "Attacher", Type: "string", Format: "name", Description: spec["attacher"]},
			column("PV", "string", storagev1.VolumeAttachmentSource{}.SwaggerDoc()["persistentVolumeName"]),
			column("Node", "string", spec["nodeName"]),
			column("Attached", "boolean", storagev1.VolumeAttachmentStatus{}.SwaggerDoc()["attached"]),
			ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			a := obj.(*storagev1.VolumeAttachment)
			volume := ""
			if a.Spec.Source.PersistentVolumeName != nil {
				volume = *a.Spec.Source.PersistentVolumeName
			}
			return []any{a.Spec.Attacher, volume, a.Spec.NodeName, a.Status.Attached, age(obj, now)}
		},
	}
}

func validateAttachment(spec *storagev1.VolumeAttachmentSpec, path *field.Path) field.ErrorList {
	errs := validateDriverName(spec.Attacher, path.Child("attacher"))
	errs = append(errs, validateAttachmentSource(&spec.Source, path.Child("source"))...)
	return append(errs, invalid(path.Child("nodeName"), spec.NodeName, apivalidation.NameIsDNSSubdomain(spec.NodeName, false))...)
}

func validateAttachmentSource(s *storagev1.VolumeAttachmentSource, path *field.Path) field.ErrorList {
	const one = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"
	at := path.Child("persistentVolumeName")
	switch {
	case s.InlineVolumeSpec == nil && s.PersistentVolumeName == nil:
		return field.ErrorList{field.Required(path, one)}
	case s.InlineVolumeSpec != nil && s.PersistentVolumeName != nil:
		return field.ErrorList{field.Forbidden(path, one)}
	case s.InlineVolumeSpec != nil:
		return validateInlineVolume(s.InlineVolumeSpec, path.Child("inlineVolumeSpec"))
	case *s.PersistentVolumeName == "":
		return field.ErrorList{field.Required(at, "must specify non empty persistentVolumeName")}
	}
	return invalid(at, *s.PersistentVolumeName, apivalidation.NameIsDNSSubdomain(*s.PersistentVolumeName, false))
}

// validateInlineVolume checks a volume that is defined in a pod and has no PersistentVolume object, so it has no claim or
// capacity.
func validateInlineVolume(spec *corev1.PersistentVolumeSpec, path *field.Path) field.ErrorList {
	const inline = "in the context of inline volumes"
	var errs field.ErrorList
	for _, s := range []struct {
		name, detail string
		wrong        bool
	}{
		{"claimRef", "may not be specified ", spec.ClaimRef != nil},
		{"capacity", "may not be specified ", len(spec.Capacity) > 0},
		{"persistentVolumeReclaimPolicy", "may only be Retain ",
			spec.PersistentVolumeReclaimPolicy != "" && spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain},
		{"nodeAffinity", "may not be specified ", spec.NodeAffinity != nil},
		{"storageClassName", "may not be specified ", spec.StorageClassName != ""},
		{"volumeMode", "may not specify volumeMode other than Filesystem ",
			spec.VolumeMode != nil && *spec.VolumeMode != corev1.PersistentVolumeFilesystem},
	} {
		if s.wrong {
			errs = append(errs, field.Forbidden(path.Child(s.name), s.detail+inline))
		}
	}
	if spec.CSI == nil {
		errs = append(errs, field.Required(path.Child("csi"), "has to be specified "+inline))
	}
	if len(spec.AccessModes) == 0 {
		errs = append(errs, field.Required(path.Child("accessModes"), ""))
	}
	errs = append(errs, podspec.ValidateAccessModes(spec.AccessModes, path.Child("accessModes"))...)
	errs = append(errs, validateVolumeSource(&corev1.PersistentVolume{Spec: *spec}, path)...)
	return append(errs, validateAttributesClass(spec, path)...)
}

// validateDriverName checks the name of a CSI driver, ignoring case.
func validateDriverName(name string, path *field.Path) field.ErrorList {
	if name == "" {
		return field.ErrorList{field.Required(path, "")}
	}
	var errs field.ErrorList
	if len(name) > maxDriverName {
		errs = append(errs, field.TooLong(path, "", maxDriverName))
	}
	return append(errs, invalid(path, name, validation.IsDNS1123Subdomain(strings.ToLower(name)))...)
}

func takeAttachmentStatus(a, body *storagev1.VolumeAttachment) field.ErrorList {
	a.Status = body.Status
	path := field.NewPath("status")
	errs := validateSize(a.Status.AttachmentMetadata, maxAttachmentMetadata, path.Child("attachmentMetadata"))
	errs = append(errs, validateVolumeError(a.Status.AttachError, path.Child("attachError"))...)
	return append(errs, validateVolumeError(a.Status.DetachError, path.Child("detachError"))...)
}

func validateVolumeError(e *storagev1.VolumeError, path *field.Path) field.ErrorList {
	if e == nil {
		return nil
	}
	var errs field.ErrorList
	if len(e.Message) > maxVolumeError {
		errs = append(errs, field.TooLong(path.Child("message"), "", maxVolumeError))
	}
	if e.ErrorCode != nil && *e.ErrorCode < 0 {
		errs = append(errs, field.Invalid(path.Child("errorCode"), *e.ErrorCode, validation.InclusiveRangeError(0, math.MaxInt32)))
	}
	return errs
}
