package warnings

import (
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/server/kinds/podspec"
)

const (
	classAnnotation = "volume.beta.kubernetes.io/storage-class"
	useClassName    = `deprecated since v1.8; use "storageClassName" attribute instead`
)

// PersistentVolume warns about deprecated settings, and about types that agents cannot mount.
func PersistentVolume(l *List, v *corev1.PersistentVolume) {
	path := field.NewPath("spec")
	volumeTypes(l, podspec.SourceNames(&v.Spec.PersistentVolumeSource), path)
	ignoredInVolume(l, v)
	l.annotation(nil, v.Annotations, classAnnotation, useClassName)
	l.annotation(nil, v.Annotations, "volume.beta.kubernetes.io/mount-options", `deprecated since v1.31; use "mountOptions" attribute instead`)
	l.addIf(v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRecycle, "spec.persistentVolumeReclaimPolicy: "+
		"The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning.")
	if a := v.Spec.NodeAffinity; a != nil {
		nodeSelector(l, a.Required, path.Child("nodeAffinity", "required"))
	}
}

// PersistentVolumeClaim warns about the class annotation and fractional sizes.
func PersistentVolumeClaim(l *List, c *corev1.PersistentVolumeClaim) {
	l.annotation(nil, c.Annotations, classAnnotation, useClassName)
	claimSpec(l, &c.Spec, field.NewPath("spec"))
}

func claimSpec(l *List, spec *corev1.PersistentVolumeClaimSpec, path *field.Path) {
	l.wholeBytes(spec.Resources.Requests, path, "resources", "requests")
	l.wholeBytes(spec.Resources.Limits, path, "resources", "limits")
}

// StorageClass warns about deprecated node labels.
func StorageClass(l *List, c *storagev1.StorageClass) {
	for i, term := range c.AllowedTopologies {
		for j, e := range term.MatchLabelExpressions {
			nodeLabel(l, e.Key, field.NewPath("allowedTopologies").Index(i).Child("matchLabelExpressions").Index(j).Child("key"))
		}
	}
}
