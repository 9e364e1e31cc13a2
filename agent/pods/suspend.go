package pods

import (
	"context"
	"errors"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/internal/podrules"
)

// suspension keeps a pod's containers stopped and its volumes unmounted, but does not terminate the pod.
type suspension struct {
	why   string
	began time.Time
	grace time.Duration
	// lifted is closed when the pod may run again.
	lifted <-chan struct{}
	// finish releases the caller of Suspend.
	finish func()
	// isMarked says that the containers are marked to be stopped, and isReleased that the sandbox and the mounts are gone. Both belong to
	// the worker.
	isMarked, isReleased bool
}

// Suspend stops a pod as End does, but keeps its phase, its addresses and its files on the disk. The pod starts again once ctx is done,
// or with the next agent. The channel is closed when nothing is running or mounted and the API has that status, or immediately for an
// unknown pod.
func (m *Manager) Suspend(ctx context.Context, uid types.UID, why string, grace time.Duration) <-chan struct{} {
	done := make(chan struct{})
	s := &suspension{why: why, began: time.Now(), grace: grace, lifted: ctx.Done(), finish: sync.OnceFunc(func() { close(done) })}
	m.mu.Lock()
	w := m.workers[uid]
	m.mu.Unlock()
	if w == nil {
		s.finish()
		return done
	}
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.state.suspension = s
	if w.state.cancelSync != nil {
		w.state.cancelSync()
	}
	select {
	case <-w.state.done:
		s.finish()
	default:
	}
	w.state.wakeUp()
	context.AfterFunc(ctx, w.state.wakeUp)
	return done
}

// currentSuspension returns nil if the pod may run.
func (p *podState) currentSuspension() *suspension {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.suspension == nil {
		return nil
	}
	select {
	case <-p.suspension.lifted:
		p.suspension.finish()
		p.suspension = nil
	default:
	}
	return p.suspension
}

// syncSuspendedPod takes the next step for a pod that is suspended.
func (w *worker) syncSuspendedPod(ctx context.Context, pod *corev1.Pod, s *suspension) (time.Duration, error) {
	facts := &w.state.rec.Facts
	stopUntil := s.began.Add(min(s.grace, w.terminator.ownGrace(pod, false)))
	isOverdue := time.Since(stopUntil) >= w.m.cfg.Timing.KillWait
	switch {
	case !s.isMarked:
		s.isMarked = true
		w.m.pauses.interrupt(w.state.uid, s.why)
		w.markAsSuspended(pod, s.why)
		return 0, w.state.save() // the pod's status takes it out of its Services before the next step
	case w.box.shim != nil && facts.AnyRunning() && !isOverdue:
		return w.terminator.stopContainers(ctx, pod, stopUntil)
	case w.box.shim != nil:
		return 0, w.box.shutDown(ctx) // the next step finds the shim gone, and cleans up as after a reboot
	case !s.isReleased:
		showAsSuspended(pod, facts, s.why)
		return 0, w.releaseVolumes(ctx, s)
	case w.writer.done():
		s.finish()
	}
	return forever, nil
}

// markAsSuspended marks the containers that would not have had to start again without the suspension.
func (w *worker) markAsSuspended(pod *corev1.Pod, why string) {
	facts := &w.state.rec.Facts
	eachContainer(pod, func(c *corev1.Container, isInit bool) {
		switch f := facts.Containers[c.Name]; {
		case f.Running():
			f.Suspended = true
			// Without this mark, a Job would take an exit code of 0 for success.
			w.terminator.killer.markForRestart(pod, c, f, "Stopping container "+c.Name+": "+why, nil)
		case isInit && f != nil && f.Ended != nil && f.Ended.ExitCode == 0:
			f.Suspended = true
		}
	})
}

// showAsSuspended makes kubectl show why the containers are not running.
func showAsSuspended(pod *corev1.Pod, facts *status.Facts, why string) {
	for i := range pod.Spec.Containers {
		if f := facts.Containers[pod.Spec.Containers[i].Name]; f != nil && f.Suspended {
			f.Waiting = waitFor(podrules.ReasonNodeShutdown, why)
		}
	}
}

// shutDown makes the shim exit.
func (box *sandbox) shutDown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 6*box.m.cfg.Timing.Call)
	defer cancel()
	err := box.m.metrics.call("stop_podsandbox", func() error { return box.shim.Shutdown(ctx) })
	if errors.Is(err, client.ErrGone) {
		return nil
	}
	return err
}

// releaseVolumes unmounts everything, because a volume on the network could not be flushed later in the machine's shutdown.
func (w *worker) releaseVolumes(ctx context.Context, s *suspension) error {
	if err := w.terminator.releaseSandboxFiles(ctx); err != nil {
		return err
	}
	keeper := w.starter.volumes
	keeper.places = nil
	w.state.rec.Volumes = false
	if err := keeper.set.Unpublish(ctx); err != nil {
		return err
	}
	s.isReleased = true
	return w.state.save()
}
