package podrules

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Storage says what becomes of a pod's files when the pod is replaced.
type Storage struct {
	// Shared is set if the replacement uses the same PVC or NFS export.
	Shared bool
	// WritesHostPath is set if the pod can write files that stay on its node.
	WritesHostPath bool
	// Scratch is set if the pod has an emptyDir or an ephemeral volume, which is deleted with it.
	Scratch bool
	// Other is set if the pod has any further volume whose content may differ between nodes, such as a read-only hostPath.
	Other bool
}

// StorageOf sums up the volumes of a pod.
func StorageOf(spec *corev1.PodSpec) (s Storage) {
	for i := range spec.Volumes {
		switch v := &spec.Volumes[i]; {
		case v.ConfigMap != nil, v.Secret != nil, v.Projected != nil, v.DownwardAPI != nil, v.Image != nil:
		case v.PersistentVolumeClaim != nil, v.NFS != nil:
			s.Shared = true
		case v.EmptyDir != nil, v.Ephemeral != nil:
			s.Scratch = true
		case v.HostPath != nil && isMountedWritable(spec, v.Name):
			s.WritesHostPath = true
		default:
			s.Other = true
		}
	}
	return s
}

// IsOnlyScratch reports whether everything that the pod stores is lost with it.
func (s Storage) IsOnlyScratch() bool { return s.Scratch && !s.Shared }

func isMountedWritable(spec *corev1.PodSpec, volume string) bool {
	isWritable := func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly }
	mountsIt := func(c corev1.Container) bool { return slices.ContainsFunc(c.VolumeMounts, isWritable) }
	return slices.ContainsFunc(spec.InitContainers, mountsIt) || slices.ContainsFunc(spec.Containers, mountsIt)
}
