package failover

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// storage says what becomes of a pod's files when the pod is replaced.
type storage struct {
	// shared is set if the replacement uses the same PVC or NFS export.
	shared bool
	// writesHostPath is set if the pod can write files that stay on its node.
	writesHostPath bool
	// scratch is set if the pod has an emptyDir or an ephemeral volume, which is deleted with it.
	scratch bool
	// other is set if the pod has any further volume whose content may differ between nodes, such as a read-only hostPath.
	other bool
}

func storageOf(spec *corev1.PodSpec) (s storage) {
	for i := range spec.Volumes {
		switch v := &spec.Volumes[i]; {
		case v.ConfigMap != nil, v.Secret != nil, v.Projected != nil, v.DownwardAPI != nil, v.Image != nil:
		case v.PersistentVolumeClaim != nil, v.NFS != nil:
			s.shared = true
		case v.EmptyDir != nil, v.Ephemeral != nil:
			s.scratch = true
		case v.HostPath != nil && isMountedWritable(spec, v.Name):
			s.writesHostPath = true
		default:
			s.other = true
		}
	}
	return s
}

// isOnlyScratch reports whether everything that the pod stores is lost with it.
func (s storage) isOnlyScratch() bool { return s.scratch && !s.shared }

func isMountedWritable(spec *corev1.PodSpec, volume string) bool {
	isWritable := func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly }
	mountsIt := func(c corev1.Container) bool { return slices.ContainsFunc(c.VolumeMounts, isWritable) }
	return slices.ContainsFunc(spec.InitContainers, mountsIt) || slices.ContainsFunc(spec.Containers, mountsIt)
}
