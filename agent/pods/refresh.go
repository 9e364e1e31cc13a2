package pods

import corev1 "k8s.io/api/core/v1"

// RefreshVolumes makes all pods read their volumes' sources again and get new tokens, once for each revision. It returns the
// running pods that have not done so yet, as NAMESPACE/NAME.
func (m *Manager) RefreshVolumes(revision uint64) (behind []string) {
	changed := m.refresh.Swap(revision) != revision
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.workers {
		if changed {
			w.state.wakeUp()
		}
		pod, gone := w.state.desired()
		running := !gone && pod.DeletionTimestamp == nil && pod.Status.Phase == corev1.PodRunning
		if running && w.starter.volumes.refreshed.Load() != revision {
			behind = append(behind, pod.Namespace+"/"+pod.Name)
		}
	}
	return behind
}
