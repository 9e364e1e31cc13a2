package pods

import (
	"errors"
	"os"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

func (m *Manager) logFiles(pod *corev1.Pod) nodepaths.PodLog {
	return nodepaths.PodLog{Paths: m.cfg.Paths, Namespace: pod.Namespace, Name: pod.Name, UID: string(pod.UID)}
}

func (p *podState) logFiles() nodepaths.PodLog {
	return nodepaths.PodLog{Paths: p.cfg.Paths, Namespace: p.rec.Namespace, Name: p.rec.Name, UID: string(p.uid)}
}

// prepareLog creates the directory for an attempt's log before a reader looks for it. It also removes old logs, so that
// only the previous attempt keeps its own.
func (p *podState) prepareLog(container string, attempt int) error {
	logs := p.logFiles()
	if old := attempt - 2; old >= 0 {
		// The errors are collected and only logged, because an old log must not keep the container from starting.
		err := logs.Unlink(container, old)
		for n := range crilog.Kept {
			err = errors.Join(err, os.RemoveAll(crilog.Name(logs.File(container, old), n)))
		}
		if err != nil {
			p.log.Warn("failed to remove an old container log", "error", err)
		}
	}
	return logs.Make(container)
}

// linkLog creates the symlink by which log collectors find an attempt's log. A failure does not stop the container.
func (p *podState) linkLog(container string, attempt int) {
	if err := p.logFiles().Link(container, attempt, status.HashID(p.uid, attemptID(container, attempt))); err != nil {
		p.log.Warn("failed to link a container's log, so log collectors may miss it", "container", container, "error", err)
	}
}

// restoreLinks creates missing log symlinks. They are missing if an older release started the container, or if the agent
// was killed before it created them. It skips a container whose log cannot be found, and only logs a link that cannot be
// created.
func (p *podState) restoreLinks() {
	logs := p.logFiles()
	for name, f := range p.rec.Facts.Containers {
		if _, err := os.Stat(logs.File(name, f.Attempt)); err == nil {
			p.linkLog(name, f.Attempt)
		}
	}
}

// removeLogs removes the logs of a pod that is gone.
func (t *terminator) removeLogs() error {
	if t.m.parts.RetireLogs == nil {
		return t.state.logFiles().Remove()
	}
	rec := t.state.rec
	gone := podlogs.Pod{ID: podlogs.ID{Namespace: rec.Namespace, Name: rec.Name, UID: string(t.state.uid)}, Origin: rec.Origin}
	if pod, _ := t.state.desired(); pod != nil {
		last := podlogs.Of(pod)
		gone.Origin = last.Origin
		gone.Deleted = last.Deleted
		gone.Revision = last.Revision
	}
	if gone.Created.IsZero() { // a static pod, or an old record
		gone.Created = rec.Facts.StartTime
	}
	return t.m.parts.RetireLogs(gone)
}

// LoggedPods lists the pods whose logs are not removed yet, even if the API no longer has them.
func (m *Manager) LoggedPods() (pods []podlogs.Pod) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.workers {
		if pod, _ := w.state.desired(); pod != nil {
			pods = append(pods, podlogs.Of(pod))
		}
	}
	return pods
}
