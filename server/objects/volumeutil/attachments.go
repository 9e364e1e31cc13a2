package volumeutil

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/podrules"
)

// CSIVolume returns the volume that a claim names, or nil if that is not a CSI volume.
func CSIVolume(v fsm.View, namespace, claim string) *corev1.PersistentVolume {
	if c := Claim(v, namespace, claim); c != nil {
		if pv := Volume(v, c.Spec.VolumeName); pv != nil && pv.Spec.CSI != nil {
			return pv
		}
	}
	return nil
}

// CSIVolumes returns the CSI volumes that a pod's claims name.
func CSIVolumes(v fsm.View, pod *corev1.Pod) (volumes []*corev1.PersistentVolume) {
	for _, name := range podrules.VolumeClaims(pod) {
		if pv := CSIVolume(v, pod.Namespace, name); pv != nil {
			volumes = append(volumes, pv)
		}
	}
	return volumes
}

// Attachment returns the VolumeAttachment of a CSI volume at a node, or nil.
func Attachment(v fsm.View, pv *corev1.PersistentVolume, node string) *storagev1.VolumeAttachment {
	return get[*storagev1.VolumeAttachment](v, fsm.Key{Resource: Attachments, Name: attachment.Name(pv.Spec.CSI, node)})
}

// SingleNode reports whether the volume may be attached to only one node at a time.
func SingleNode(pv *corev1.PersistentVolume) bool {
	return !slices.Contains(pv.Spec.AccessModes, corev1.ReadWriteMany) && !slices.Contains(pv.Spec.AccessModes, corev1.ReadOnlyMany)
}

// Uses reports whether a volume of the pod is made of the claim. The claim of an ephemeral volume must belong to the pod.
func Uses(pod *corev1.Pod, c *corev1.PersistentVolumeClaim) bool {
	for i := range pod.Spec.Volumes {
		if name, ephemeral := ClaimOf(pod, &pod.Spec.Volumes[i]); name == c.Name && (!ephemeral || metav1.IsControlledBy(c, pod)) {
			return true
		}
	}
	return false
}
