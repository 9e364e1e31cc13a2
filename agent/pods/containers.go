package pods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// starter starts and restarts the containers of a pod.
type starter struct {
	m       *Manager
	state   *podState
	box     *sandbox
	puller  *puller
	volumes *volumeKeeper
	killer  *containerKiller
	hooks   map[string]*hookRun  // postStart hooks that run, by the container's ID in the shim
	retryAt map[string]time.Time // when a container that could not be configured is tried again
	// failed has the error of each container whose last start failed.
	failed map[string]*corev1.ContainerStateWaiting
	// launched says that the last step has started a main container, which the facts do not show yet.
	launched bool
	progress resizeProgress
}

// converge moves a pod that should be running one step closer to its spec. It returns how long the worker may sleep.
func (s *starter) converge(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	facts := &s.state.rec.Facts
	if why := unsupported(pod); why != "" {
		facts.Reason = "Unsupported"
		facts.Message = why
		s.state.event("", corev1.EventTypeWarning, "Unsupported", why)
		return forever, nil
	}
	facts.Reason = ""
	facts.Message = ""
	pod, err := s.allocatedPod(pod)
	if err != nil {
		return 0, err
	}
	defer s.trackResize(pod)

	if s.box.shim == nil {
		if err := s.state.prepareDevices(ctx, pod); err != nil {
			return 0, err
		}
	}
	// keep runs only once, so a failure inside up is not lost. The second call below returns the same result.
	keepVolumes := sync.OnceValue(func() keptVolumes { return s.volumes.keep(ctx, pod) })
	err = s.box.up(ctx, pod, func() {
		if !oci.Static(pod) { // the API keeps the addresses of other pods out of their volumes
			keepVolumes()
		}
	})
	if err != nil {
		return 0, s.box.failed(err)
	}
	if wait, err := s.restartAll(ctx, pod); wait > 0 || err != nil {
		return wait, err
	}
	volumes := keepVolumes()
	if !volumes.ready {
		// err is set if the setup failed, and is nil while the volumes are still being mounted.
		return volumes.wait, volumes.err
	}
	growWait, err := s.resizePod(ctx, pod, false)
	if err != nil {
		return 0, err
	}
	containersWait, err := s.ensureContainers(ctx, pod)
	if err != nil {
		return 0, err
	}
	shrinkWait, err := s.resizePod(ctx, pod, true)
	return min(growWait, containersWait, shrinkWait), err
}

// ensureContainers takes the next step for each container whose turn has come.
func (s *starter) ensureContainers(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	facts := &s.state.rec.Facts
	wait, err := s.ensureEphemerals(ctx, pod)
	if err != nil {
		return 0, err
	}
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		next, err := s.ensure(ctx, pod, c, true)
		if err != nil {
			return 0, err
		}
		wait = min(wait, next)
		if !facts.InitDone(c) {
			return wait, nil
		}
	}
	for i := range pod.Spec.Containers {
		next, err := s.ensure(ctx, pod, &pod.Spec.Containers[i], false)
		if err != nil {
			return 0, err
		}
		wait = min(wait, next)
		// A postStart hook must finish before the next container starts. A wait of 0 means that this container may just
		// have been started, so that its hook has yet to begin.
		c := &pod.Spec.Containers[i]
		hookPending := next == 0 && status.HasPostStart(c)
		if facts.Containers[c.Name].InPostStart(c) || hookPending {
			break
		}
	}
	return wait, nil
}

// ensureEphemerals runs the pod's ephemeral containers, regardless of the state of its other containers.
func (s *starter) ensureEphemerals(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	wait := forever
	for i := range pod.Spec.EphemeralContainers {
		e := &pod.Spec.EphemeralContainers[i]
		if f := s.state.fact(e.Name); f.Started.IsZero() && f.Ended == nil && s.targetMissing(pod, e) {
			f.Waiting = waitFor("CreateContainerConfigError", "unable to find target container "+e.TargetContainerName+": it is not running")
			continue // the worker is woken when the target starts
		}
		next, err := s.ensure(ctx, pod, ephemeral(e), false)
		if err != nil {
			return 0, err
		}
		wait = min(wait, next)
	}
	return wait, nil
}

// targetMissing reports whether an ephemeral container must join the PID namespace of a container that is not running.
func (s *starter) targetMissing(pod *corev1.Pod, e *corev1.EphemeralContainer) bool {
	shared := pod.Spec.HostPID || (pod.Spec.ShareProcessNamespace != nil && *pod.Spec.ShareProcessNamespace)
	return e.TargetContainerName != "" && !shared && !s.state.rec.Facts.Containers[e.TargetContainerName].Running()
}

// targetID returns the ID of the container whose processes the named ephemeral container sees, or "" if there is none.
func (s *starter) targetID(pod *corev1.Pod, name string) string {
	e := findEphemeral(pod, name)
	if e == nil {
		return ""
	}
	if f := s.state.rec.Facts.Containers[e.TargetContainerName]; f != nil {
		return f.ID
	}
	return ""
}

// ensure takes the next step for one container. An error means that the pod's shim or disk has failed. A problem of the
// container alone is not returned, but becomes the container's waiting state.
func (s *starter) ensure(ctx context.Context, pod *corev1.Pod, c *corev1.Container, init bool) (time.Duration, error) {
	f := s.state.fact(c.Name)
	imageChanged := f.Image != "" && f.Image != c.Image
	switch {
	case f.Running() && imageChanged && !f.Outdated && !f.Unhealthy:
		f.Outdated = true
		s.killer.markForRestart(pod, c, f, fmt.Sprintf("Container %s definition changed, will be restarted", c.Name), nil)
		return 0, s.state.save()
	case f.Running() && (f.Unhealthy || f.Outdated):
		return s.killer.killMarked(ctx, pod, c, f)
	case f.InPostStart(c):
		return s.afterStart(ctx, pod, c, f)
	case f.Running():
		return s.resize(ctx, pod, c, f)
	}
	if f.Ended != nil {
		if !status.Restarts(pod, c, init, f) {
			return forever, s.cleanUpContainer(ctx, f)
		}
		if !init && mayFinish(pod, f) {
			return s.finish(ctx, f)
		}
		// As in the kubelet, a new image or new resources end the backoff, because they may be what fixes the crash.
		if imageChanged || needsResize(pod, c, f) {
			f.Delay = 0
		}
		if wait := time.Until(f.Ended.FinishedAt.Add(f.Delay)); wait > 0 && f.Delay > 0 {
			if cause := s.failed[c.Name]; cause != nil && wait > f.Delay/2 { // a kubelet also shows the cause first
				f.Waiting = cause
				return wait - f.Delay/2, nil
			}
			f.Waiting = waitFor("CrashLoopBackOff", fmt.Sprintf("back-off %s restarting failed container=%s pod=%s_%s(%s)",
				f.Delay, c.Name, pod.Name, pod.Namespace, pod.UID))
			s.state.event(c.Name, corev1.EventTypeWarning, "BackOff", fmt.Sprintf("Back-off restarting failed container %s in pod %s_%s(%s)",
				c.Name, pod.Name, pod.Namespace, pod.UID))
			return wait, nil
		}
	}

	delete(s.failed, c.Name)
	if wait := time.Until(s.retryAt[c.Name]); wait > 0 {
		return wait, nil
	}
	if wait, err := s.imageVolumes(ctx, pod, c, f); wait > 0 || err != nil {
		return wait, err
	}
	// img is nil while the pull is running, and after it has failed. A failure is described in waiting.
	img, waiting, wait := s.needImage(ctx, pod, c, f)
	if img == nil {
		if waiting != nil {
			f.Waiting = waiting
		}
		return wait, nil
	}
	return s.launch(ctx, pod, c, f, *img)
}

// launch creates and starts the next attempt of a container.
func (s *starter) launch(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container, img image.Image) (time.Duration, error) {
	if s.m.pauses.delaysStart(s.state.uid) {
		return forever, nil
	}
	if err := s.nextAttempt(ctx, pod, c, f, img); err != nil {
		return 0, err
	}
	failpoint.Here(failpoint.AttemptNoted)
	request, reason, err := s.configure(ctx, pod, c, f, img)
	if errors.Is(err, errPaused) {
		return forever, nil
	}
	if err != nil {
		if errors.Is(err, image.ErrNotFound) { // the image was removed after the lookup, so look it up again
			s.puller.used(c.Name)
		}
		return s.postpone(c, f, reason, err)
	}
	failpoint.Here(failpoint.RootfsMounted)

	done, err := s.m.pauses.beginStart(s.state.uid)
	if err != nil {
		return forever, nil
	}
	defer done()
	callCtx, cancel := context.WithTimeout(ctx, 6*s.m.cfg.Timing.Call)
	defer cancel()
	// If callCtx ends during the wait, take returns without a turn, and Create then fails with that error.
	endTurn := s.m.starts.take(callCtx)
	// If the shim rejects the request, the failure goes into the container's status.
	err = s.m.metrics.call("create_container", func() error { return s.box.shim.Create(callCtx, request) })
	endTurn()
	var shimErr *protocol.Error
	if errors.As(err, &shimErr) {
		if shimErr.Code == protocol.CodeRuntime {
			return 0, s.startFailed(c, f, request, shimErr)
		}
		return s.postpone(c, f, "CreateContainerError", err)
	}
	if err != nil {
		return 0, err
	}
	failpoint.Here(failpoint.Created)
	// linkLog only logs a failure, because the container can run without the symlink.
	s.state.linkLog(c.Name, f.Attempt)
	s.state.event(c.Name, corev1.EventTypeNormal, "Created", "Created container: "+c.Name)

	err = s.m.metrics.call("start_container", func() error { return s.box.shim.Start(callCtx, f.ID) })
	// If the runtime cannot start the command, kill the created container and record a failed attempt.
	if errors.As(err, &shimErr) && shimErr.Code == protocol.CodeRuntime {
		if err := s.box.shim.Signal(callCtx, f.ID, int(unix.SIGKILL)); err != nil {
			return 0, err
		}
		return 0, s.startFailed(c, f, request, shimErr)
	}
	if err != nil {
		return 0, err
	}
	failpoint.Here(failpoint.Started)
	s.box.attempt.succeed()
	f.Waiting = nil
	s.puller.used(c.Name)
	s.launched = isMainContainer(pod, c.Name)
	return 0, nil // the next step observes the start
}

// nextAttempt records the ID of the container's next attempt before anything is created for it. An attempt that was
// recorded but never started keeps its ID and its files, unless the image has changed.
func (s *starter) nextAttempt(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container, img image.Image) error {
	isRestart := f.Ended != nil
	if f.ID != "" && !isRestart && f.Image == c.Image && f.ImageID == imageID(img) {
		return nil
	}
	err := s.clear(ctx, f.ID)
	var shimErr *protocol.Error
	if !isRestart && errors.As(err, &shimErr) && shimErr.Code == protocol.CodeState {
		// An earlier agent has already created the container. It starts as it is, and is restarted later if the pod's image
		// has changed in the meantime.
		return nil
	}
	if err != nil {
		return err
	}
	if isRestart {
		f.NextAttempt()
		f.Delay = s.m.cfg.Timing.restartBackoff().Next(f.Delay)
	}
	f.ID = attemptID(c.Name, f.Attempt)
	f.HashedID = true
	setResources(pod, c, f)
	f.Image = c.Image
	f.ImageID = imageID(img)
	f.StopSignal = stopSignal(c, img)
	delete(s.state.lastEvents, c.Name) // the new attempt's Events are not repetitions
	if err := s.state.prepareLog(c.Name, f.Attempt); err != nil {
		return err
	}
	return s.state.save()
}

// clear removes everything that is left of an attempt, except its log.
func (s *starter) clear(ctx context.Context, id string) error {
	if id == "" {
		return nil
	}
	s.killer.forget(id)
	if run := s.hooks[id]; run != nil {
		run.cancel() // the hook belongs to the old attempt
		delete(s.hooks, id)
	}
	ctx, cancel := context.WithTimeout(ctx, s.m.cfg.Timing.Call)
	defer cancel()
	if err := s.m.metrics.call("remove_container", func() error { return s.box.shim.Remove(ctx, id) }); err != nil {
		return err
	}
	if err := os.Remove(s.state.messageFile(id)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return s.m.parts.Mounter.Unmount(s.state.containerDir(id))
}

// cleanUpContainer removes all but the log of a container that will not run again.
func (s *starter) cleanUpContainer(ctx context.Context, f *status.Container) error {
	if f.CleanedUp || s.m.pauses.isFrozen(s.state.uid) { // the shim removes nothing during a pause
		return nil
	}
	if err := s.clear(ctx, f.ID); err != nil {
		return err
	}
	f.CleanedUp = true
	return s.state.save()
}

// postpone reports why a container could not be created, and schedules another attempt. It returns err only if it is a
// cancellation.
func (s *starter) postpone(c *corev1.Container, f *status.Container, reason string, err error) (time.Duration, error) {
	if errors.Is(err, context.Canceled) {
		return 0, err
	}
	s.box.attempt.fail()
	f.Waiting = waitFor(reason, problem.Tag(err))
	s.state.event(c.Name, corev1.EventTypeWarning, "Failed", "Error: "+err.Error())
	s.retryAt[c.Name] = time.Now().Add(s.m.cfg.Timing.Pull)
	return s.m.cfg.Timing.Pull, nil
}

// startFailed records an attempt whose command could not be started. The restart policy decides whether another follows.
// err goes into the status, and only a failure to save the record is returned.
func (s *starter) startFailed(c *corev1.Container, f *status.Container, request protocol.Container, err error) error {
	err = s.box.arguments.of(c).conceal(err, request.Spec.Process.Args[0], request.Spec.Process.Cwd)
	s.box.attempt.fail()
	s.state.event(c.Name, corev1.EventTypeWarning, "Failed", "Error: "+err.Error())
	s.puller.used(c.Name)
	s.state.recordExit(f, &corev1.ContainerStateTerminated{
		ExitCode: 128, Reason: "StartError", Message: err.Error(), FinishedAt: status.Time(time.Now()),
	})
	f.Waiting = nil
	s.failed[c.Name] = waitFor("RunContainerError", err.Error())
	return s.state.save()
}
