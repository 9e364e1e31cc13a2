package pods

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/hook"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// hookRun is a lifecycle hook that runs beside the worker.
type hookRun struct {
	done   chan struct{} // closed when err is set
	err    error
	cancel context.CancelFunc
}

// startHook runs a hook of a container, and wakes the worker when the hook has finished. The hook's error is stored in the
// result, and the caller reads it once done is closed.
func (box *sandbox) startHook(ctx context.Context, c *corev1.Container, f *status.Container, handler *corev1.LifecycleHandler) *hookRun {
	ctx, cancel := context.WithCancel(ctx)
	run := &hookRun{done: make(chan struct{}), cancel: cancel}
	at := box.target(c, f)
	box.state.group.Go(func() {
		defer box.state.wakeUp()
		defer close(run.done)
		defer cancel()
		run.err = hook.Run(ctx, handler, at)
	})
	return run
}

// finished reports whether the hook has finished.
func (h *hookRun) finished() bool {
	select {
	case <-h.done:
		return true
	default:
		return false
	}
}

// afterStart runs a container's postStart hook. The container shows as being created until the hook has succeeded, and is
// stopped if the hook fails. If the agent exits in the meantime, the next agent runs the hook again.
func (s *starter) afterStart(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container) (time.Duration, error) {
	run := s.hooks[f.ID]
	if run == nil {
		s.hooks[f.ID] = s.box.startHook(ctx, c, f, c.Lifecycle.PostStart)
		return forever, nil
	}
	if !run.finished() {
		return forever, nil
	}
	delete(s.hooks, f.ID)
	if run.err != nil && ctx.Err() != nil {
		return 0, ctx.Err() // the hook was canceled, so it has not really failed
	}
	f.Hooked = run.err == nil // otherwise the container would count as ready while it is being stopped
	if run.err != nil {
		s.state.log.Info("the postStart hook failed", "container", c.Name, "error", run.err)
		s.state.event(c.Name, corev1.EventTypeWarning, "FailedPostStartHook", "PostStartHook failed")
		s.failed[c.Name] = waitFor("PostStartHookError", "PostStartHook failed") // the hook's output may hold secrets
		s.killer.markForRestart(pod, c, f, "Container "+c.Name+" "+problem.TextPostStartFailed, nil)
	}
	return 0, s.state.save()
}
