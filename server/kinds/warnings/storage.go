package warnings

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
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

// CSIDriver warns that tokens among a volume's attributes may be logged.
func CSIDriver(l *List, d *storagev1.CSIDriver) {
	l.addIf(len(d.Spec.TokenRequests) > 0 && d.Spec.ServiceAccountTokenInSecrets == nil, "spec.serviceAccountTokenInSecrets is unset; "+
		"if supported by this CSI driver, set to true to prevent possible logging of tokens in volume attributes")
}

// CSIStorageCapacity warns about deprecated node labels.
func CSIStorageCapacity(l *List, c *storagev1.CSIStorageCapacity) {
	if c.NodeTopology == nil {
		return
	}
	path := field.NewPath("nodeTopology")
	for i, e := range c.NodeTopology.MatchExpressions {
		nodeLabel(l, e.Key, path.Child("matchExpressions").Index(i).Child("key"))
	}
	nodeLabels(l, c.NodeTopology.MatchLabels, path.Child("matchLabels"))
}

// ResourceSlice warns about a driver's name with capital letters.
func ResourceSlice(l *List, s *resourcev1.ResourceSlice) {
	if driver := s.Spec.Driver; driver != strings.ToLower(driver) {
		l.add("spec.driver: driver names should be lowercase; %q contains uppercase characters", driver)
	}
}
