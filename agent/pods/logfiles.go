package pods

import (
	"errors"
	"os"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/internal/contract/podlogs"
)

func (m *Manager) logFiles(pod *corev1.Pod) nodepaths.PodLog {
	return nodepaths.PodLog{Paths: m.cfg.Paths, Namespace: pod.Namespace, Name: pod.Name, UID: string(pod.UID)}
}

func (p *podState) logFiles() nodepaths.PodLog {
	return nodepaths.PodLog{Paths: p.cfg.Paths, Namespace: p.rec.Namespace, Name: p.rec.Name, UID: string(p.uid)}
}

// prepareLog makes the folder of an attempt's log before a reader looks for it. Of earlier attempts only the last keeps its log.
func (p *podState) prepareLog(container string, attempt int) error {
	logs := p.logFiles()
	if old := attempt - 2; old >= 0 {
		err := logs.Unlink(container, old)
		for n := range crilog.Kept {
			err = errors.Join(err, os.RemoveAll(crilog.Name(logs.File(container, old), n)))
		}
		if err != nil {
			p.log.Warn("an old log stays", "error", err)
		}
	}
	return logs.Make(container)
}

// linkLog shows an attempt's log to collectors. A container runs without the link too.
func (p *podState) linkLog(container string, attempt int) {
	if err := p.logFiles().Link(container, attempt, status.HashID(p.uid, attemptID(container, attempt))); err != nil {
		p.log.Warn("log collectors may miss a container", "container", container, "error", err)
	}
}

// restoreLinks links the logs of containers that a release without links has started, or an agent that was killed.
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
	}
	if gone.Created.IsZero() { // a static pod, or an old record
		gone.Created = rec.Facts.StartTime
	}
	return t.m.parts.RetireLogs(gone)
}

// LoggedPods lists the pods whose logs are not removed yet, also if the API no longer has them.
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
