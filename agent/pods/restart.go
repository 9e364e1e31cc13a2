package pods

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/status"
)

// restartAll restarts all containers of a pod in the same sandbox, init containers first, if the restart rule of an exited
// container asks for that. Containers that are still running are stopped with the minimum grace period. While they are
// stopping, restartAll returns when it must be called again. Afterwards it returns 0.
func (s *starter) restartAll(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	facts := &s.state.rec.Facts
	if !facts.MustRestartAll(pod) {
		return 0, nil
	}
	if !facts.RestartAll {
		facts.RestartAll = true
		if err := s.state.save(); err != nil {
			return 0, err
		}
	}
	wait := forever
	for name, f := range facts.Containers {
		if !f.Running() || findEphemeral(pod, name) != nil {
			continue
		}
		if f.StopCause == "" {
			s.state.killing(f, "Stopping container "+name+": a restart rule triggered a restart of all containers")
		}
		next, err := s.killer.kill(ctx, nil, f, time.Now(), true)
		if err != nil {
			return 0, err
		}
		wait = min(wait, next)
	}
	if wait < forever {
		return wait, nil
	}
	// eachContainer cannot stop early, so after the first error the callback skips the remaining containers.
	var err error
	eachContainer(pod, func(c *corev1.Container, _ bool) {
		f := facts.Containers[c.Name]
		if err != nil || f == nil || findEphemeral(pod, c.Name) != nil {
			return
		}
		f.Begun = false
		if f.Ended != nil { // the next attempt may already be recorded
			err = s.reset(ctx, c, f)
		}
	})
	if err != nil {
		return 0, err
	}
	facts.RestartAll = false
	return 0, s.state.save()
}

// reset forgets that a container has run, except for its last exit. The container that triggered the restart backs off as
// usual.
func (s *starter) reset(ctx context.Context, c *corev1.Container, f *status.Container) error {
	if err := s.clear(ctx, f.ID); err != nil {
		return err
	}
	if action, _ := status.Rule(c, f.Ended.ExitCode); action == corev1.ContainerRestartRuleActionRestartAllContainers {
		s.retryAt[c.Name] = f.Ended.FinishedAt.Add(f.Delay)
		f.Delay = s.m.cfg.Timing.restartBackoff().Next(f.Delay)
	}
	f.NextAttempt()
	f.ID = ""
	return nil
}

// markForRestart marks a container to be stopped within grace, or within the pod's grace period if grace is nil. The
// restart policy then decides whether it runs again.
func (k *containerKiller) markForRestart(pod *corev1.Pod, c *corev1.Container, f *status.Container, why string, grace *int64) {
	if grace == nil {
		grace = pod.Spec.TerminationGracePeriodSeconds
	}
	wait := corev1.DefaultTerminationGracePeriodSeconds * time.Second
	if grace != nil {
		wait = time.Duration(*grace) * time.Second
	}
	f.Unhealthy = true
	f.KillAt = time.Now().Add(wait)
	k.state.killing(f, why)
}

// killMarked takes the next step to stop a container that this agent or an earlier one has marked.
func (k *containerKiller) killMarked(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container) (time.Duration, error) {
	if f.KillAt.IsZero() { // marked by an agent that did not record the deadline
		k.markForRestart(pod, c, f, "Stopping container "+c.Name, nil)
	}
	return k.kill(ctx, c, f, f.KillAt, true)
}
