package pods

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/volume"
)

// Reclaim removes the logs of pods that have terminated but are not deleted yet. Logs are all that such pods keep on the
// disk.
func (m *Manager) Reclaim(ctx context.Context) error {
	m.mu.Lock()
	var ended []nodepaths.PodLog
	for _, w := range m.workers {
		select {
		case <-w.state.done:
			if pod, _ := w.state.desired(); pod != nil {
				ended = append(ended, m.logFiles(pod))
			}
		default:
		}
	}
	m.mu.Unlock()
	var errs error
	for _, logs := range ended {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		errs = errors.Join(errs, logs.Remove())
	}
	return errs
}

// Places lists the directories that count toward a pod's disk usage, by container or volume name. Files holds the other
// directories that the pod's containers can write to.
type Places struct {
	Written, Logs, Volumes, Files map[string]string
}

// Places returns where a pod keeps its data on the disk. Some of the directories may not exist.
func (m *Manager) Places(pod *corev1.Pod) Places {
	out := Places{Written: map[string]string{}, Logs: map[string]string{}, Volumes: map[string]string{}}
	m.mu.Lock()
	w := m.workers[pod.UID]
	m.mu.Unlock()
	if w == nil {
		return out
	}
	out.Files = map[string]string{"etc": w.box.files.etc(""), "message": w.state.messageFile("")}
	eachContainer(pod, func(c *corev1.Container, _ bool) {
		out.Logs[c.Name] = m.logFiles(pod).Dir(c.Name)
		// An older agent may have started the container without keeping its files.
		_, err := os.Lstat(w.state.keptLayerDir(c.Name))
		if err == nil {
			out.Written[c.Name] = filepath.Join(w.state.keptLayerDir(c.Name), "upper")
			out.Files["declared/"+c.Name] = w.state.keptDeclaredDir(c.Name)
		} else if number, _, ok := w.state.logs.find(c.Name, false); ok {
			out.Written[c.Name] = filepath.Join(w.state.containerDir(attemptID(c.Name, number)), "upper")
			out.Files["declared/"+c.Name] = w.state.declaredDir(attemptID(c.Name, number))
		}
	})
	for i := range pod.Spec.Volumes {
		if v := &pod.Spec.Volumes[i]; volume.OnDisk(v) {
			out.Volumes[v.Name] = filepath.Join(w.box.files.volumes(), v.Name)
		}
	}
	return out
}
