package attachment

import (
	"crypto/sha256"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
)

const (
	// VolumeAnnotation of a VolumeAttachment has the VolumeName. The leader detaches only attachments with this annotation.
	VolumeAnnotation = "holt.dev/volume"
	// DetachingAnnotation of a VolumeAttachment says that the leader is about to delete it. The leader removes the
	// annotation if a pod needs the volume on that node again.
	DetachingAnnotation = "holt.dev/detaching"
)

// The values of DetachingAnnotation.
const (
	// Unused says that no pod needs the volume on the node. A deleted pod may still run there.
	Unused = "Unused"
	// Fenced says that the fencing deadline of the volume's last pod on the node has passed, so that pod has stopped.
	Fenced = "Fenced"
)

// Usable reports whether an agent that has listed the volume in status.volumesInUse may stage it.
func Usable(a *storagev1.VolumeAttachment) bool {
	return a.Status.Attached && a.DeletionTimestamp == nil && a.Annotations[DetachingAnnotation] == ""
}

// Name returns the name of the VolumeAttachment of a volume at a node. It is the same as in Kubernetes.
func Name(volume *corev1.CSIPersistentVolumeSource, node string) string {
	return fmt.Sprintf("csi-%x", sha256.Sum256([]byte(volume.VolumeHandle+volume.Driver+node)))
}

// VolumeName returns the name of a volume in a Node's status.volumesInUse and status.volumesAttached.
func VolumeName(volume *corev1.CSIPersistentVolumeSource) corev1.UniqueVolumeName {
	return corev1.UniqueVolumeName("kubernetes.io/csi/" + volume.Driver + "^" + volume.VolumeHandle)
}
