package pods

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// mayFinish reports whether the exit of a main container may be the end of its work, as composepod.MayFinishAnnotation has it.
// The node sets StopCause whenever it stops a container.
func mayFinish(pod *corev1.Pod, f *status.Container) bool {
	return composepod.MayFinish(pod.Annotations) && f.Succeeded() && f.StopCause == ""
}

// finish leaves a container terminated. The pod keeps the phase Running until the leader has recorded the finish, because a
// leader of v0.4.0 would replace a pod that has succeeded.
//
// A machine that goes down unannounced sends SIGTERM to all processes, and many programs then exit with 0. That signal also stops
// the agent and the shim, so an exit counts only if both are still running a moment later.
func (s *starter) finish(ctx context.Context, f *status.Container) (time.Duration, error) {
	if f.Finished {
		return forever, s.cleanUpContainer(ctx, f)
	}
	if f.ExitSeen.IsZero() {
		f.ExitSeen = time.Now()
	}
	if wait := time.Until(f.ExitSeen.Add(s.m.cfg.Timing.Finish)); wait > 0 {
		return wait, nil
	}
	f.Finished = true
	return 0, s.state.save()
}

// doubtExits makes the containers run again that exited shortly before their shim did. See finish.
func (p *podState) doubtExits(why string) {
	for _, f := range p.rec.Facts.Containers {
		if f.Succeeded() && !f.Finished && f.StopCause == "" {
			f.StopCause = why
		}
	}
}

// skippedPause returns the length of a container's preStop sleep if composepod.SkipPauseAnnotation cancels it, and otherwise 0.
func skippedPause(pod *corev1.Pod, c *corev1.Container) time.Duration {
	if pod == nil || c == nil || pod.Annotations[composepod.SkipPauseAnnotation] != "true" {
		return 0
	}
	if c.Lifecycle == nil || c.Lifecycle.PreStop == nil || c.Lifecycle.PreStop.Sleep == nil {
		return 0
	}
	return time.Duration(c.Lifecycle.PreStop.Sleep.Seconds) * time.Second
}

// withoutPauses takes the skipped preStop sleeps off a pod's grace period, but leaves each container the time that its spec allows
// after its sleep. A shorter period, which a deletion has asked for, stays as it is.
func withoutPauses(pod *corev1.Pod, grace time.Duration) time.Duration {
	if pod == nil || pod.Spec.TerminationGracePeriodSeconds == nil || len(pod.Spec.Containers) == 0 {
		return grace
	}
	shortest := forever
	for i := range pod.Spec.Containers {
		shortest = min(shortest, skippedPause(pod, &pod.Spec.Containers[i]))
	}
	specified := time.Duration(*pod.Spec.TerminationGracePeriodSeconds) * time.Second
	return min(grace, max(grace, specified)-shortest)
}
