package pods

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/volume"
)

// NetworkNamespace is the file of a pod's own network namespace. It exists while the pod has a sandbox.
func (m *Manager) NetworkNamespace(uid types.UID) string {
	return client.Open(podDir(m.cfg.RunDir, uid), m.log).NamespacePath("net")
}

// VolumeDir returns where the node mounts a pod's volume that comes from a PersistentVolumeClaim.
func (m *Manager) VolumeDir(uid types.UID, name string) string {
	files := &podFiles{dir: podDir(m.cfg.DataDir, uid)}
	return volume.Place(files.volumes(), name)
}
