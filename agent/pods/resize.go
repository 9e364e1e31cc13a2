package pods

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/resources"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// wholePod stands for the pod itself, both as the ID in an update for the shim and as a key of resizeProgress.failures.
const wholePod = ""

// resizeProgress says how far a pod's resize has come. It is not stored, because the next agent can derive it from the record.
type resizeProgress struct {
	// pending is the condition of a resize that has not been allocated, or nil. It is for the generation that it names.
	pending *corev1.PodCondition
	// active means that a resize has been allocated, and its completion has not been reported yet.
	active bool
	// generation is the pod's generation in the active resize.
	generation int64
	// failures holds the updates that have failed in the active resize, by container name or wholePod.
	failures map[string]resizeFailure
}

type resizeFailure struct {
	message string
	retryAt time.Time
}

// allocatedPod returns the pod with the resources that the node has allocated to it. They differ from the spec while a
// resize is pending, also for containers that restart meanwhile.
func (s *starter) allocatedPod(pod *corev1.Pod) (*corev1.Pod, error) {
	rec := s.state.rec
	if rec.Allocated == nil {
		rec.Allocated = firstAllocation(pod, &rec.Facts)
	}
	for _, f := range rec.Facts.Containers {
		if f.Running() && f.PodResources == nil { // an older agent has started it, under the current allocation
			f.PodResources = new(resources.PodLevel(rec.Allocated.ApplyTo(pod)))
		}
	}
	if rec.Allocated.Matches(pod) {
		s.progress.pending = nil
		s.m.allocations.set(pod)
		return pod, nil
	}
	allocated := rec.Allocated.ApplyTo(pod)
	if why := resources.Infeasible(s.m.cfg.Allocatable, pod); why != "" {
		s.m.allocations.set(allocated)
		s.postponeResize(pod, corev1.PodReasonInfeasible, "ResizeInfeasible", why)
		return allocated, nil
	}
	if why := s.m.allocations.resize(allocated, pod, s.state.wakeUp); why != "" {
		s.postponeResize(pod, corev1.PodReasonDeferred, "ResizeDeferred", why)
		return allocated, nil
	}
	rec.Allocated = resources.Desired(pod)
	s.m.admitter.update(s.state.uid, rec)
	s.progress = resizeProgress{active: true, generation: pod.Generation}
	s.resizeEvent(corev1.EventTypeNormal, "ResizeStarted", resources.Message("started", pod, pod.Generation, ""))
	return pod, s.state.save()
}

// postponeResize sets the condition PodResizePending. It records an Event unless only the condition's message has changed.
func (s *starter) postponeResize(pod *corev1.Pod, reason, eventReason, why string) {
	old := s.progress.pending
	if old == nil || old.Reason != reason || old.ObservedGeneration != pod.Generation {
		s.resizeEvent(corev1.EventTypeWarning, eventReason, resources.Message(reason, pod, pod.Generation, why))
	}
	s.progress.pending = &corev1.PodCondition{Type: corev1.PodResizePending, Status: corev1.ConditionTrue,
		Reason: reason, Message: why, ObservedGeneration: pod.Generation}
}

func (s *starter) resizeEvent(kind, reason, message string) {
	s.state.event("resize", kind, reason, message)
}

// resize gives a running container the resources in its spec, either in place or by a restart if its resize policy requires
// one. An update that fails is reported in a condition and an Event, and is tried again later.
func (s *starter) resize(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container) (time.Duration, error) {
	if !needsResize(pod, c, f) {
		delete(s.progress.failures, c.Name)
		return forever, nil
	}
	current := currentResources(pod, f)
	desired := *c
	desired.Resources = resources.Effective(c.Resources, resources.PodLevel(pod))
	if resources.NeedsRestart(&desired, &current) {
		f.Outdated = true
		f.Delay = 0 // the container has not crashed, so it does not back off
		s.killer.markForRestart(pod, c, f, fmt.Sprintf("Container %s resize requires restart", c.Name), nil)
		return 0, s.state.save()
	}
	if wait := time.Until(s.progress.failures[c.Name].retryAt); wait > 0 {
		return wait, nil
	}
	group := filepath.Join(oci.Group(s.m.cfg.CgroupRoot, pod), f.ID)
	subject := fmt.Sprintf("container %q", c.Name)
	if err := checkMemoryLimit(group, subject, current.Limits.Memory().Value(), desired.Resources.Limits.Memory().Value()); err != nil {
		return s.resizeFailed(pod, c.Name, err), nil
	}
	err := s.m.metrics.call("update_container", func() error { return s.update(ctx, f.ID, oci.Changed(pod, c)) })
	var shimErr *protocol.Error
	if errors.As(err, &shimErr) {
		return s.resizeFailed(pod, c.Name, err), nil
	}
	if err != nil {
		return 0, err
	}
	delete(s.progress.failures, c.Name)
	setResources(pod, c, f)
	return 0, s.state.save()
}

// resizePod adjusts the pod's cgroup to the pod's spec, and returns when it must be called again. It is called twice: to raise
// the limits before the containers grow (final is false), and to lower them once all containers have shrunk. The kernel does not
// let a cgroup have less than the cgroups inside it. A failed update is reported and repeated as in resize.
func (s *starter) resizePod(ctx context.Context, pod *corev1.Pod, final bool) (time.Duration, error) {
	current := s.state.rec.Resources
	if current == nil || (final && s.containersNeedResize(pod)) {
		return forever, nil
	}
	desired := s.box.podResources(pod)
	if !final {
		desired = oci.Larger(current, desired)
	}
	if apiequality.Semantic.DeepEqual(current, desired) {
		return forever, nil
	}
	if wait := time.Until(s.progress.failures[wholePod].retryAt); wait > 0 {
		return wait, nil
	}
	if err := checkMemoryLimit(oci.Group(s.m.cfg.CgroupRoot, pod), "pod", *current.Memory.Limit, *desired.Memory.Limit); err != nil {
		return s.resizeFailed(pod, wholePod, err), nil
	}
	err := s.update(ctx, wholePod, *desired)
	var shimErr *protocol.Error
	if errors.As(err, &shimErr) {
		return s.resizeFailed(pod, wholePod, err), nil
	}
	if err != nil {
		return 0, err
	}
	delete(s.progress.failures, wholePod)
	s.state.rec.Resources = desired
	return forever, s.state.save()
}

func (s *starter) update(ctx context.Context, id string, to specs.LinuxResources) error {
	ctx, cancel := context.WithTimeout(ctx, s.m.cfg.Timing.Call)
	defer cancel()
	return s.box.shim.Update(ctx, id, to)
}

// checkMemoryLimit rejects lowering a cgroup's memory limit below its working set, because the kernel would have to kill a
// process. A limit of zero or less means unlimited. The error has the kubelet's words.
func checkMemoryLimit(path, subject string, current, desired int64) error {
	lowers := desired > 0 && (current <= 0 || desired < current)
	if !lowers {
		return nil
	}
	group, err := cgroup.Open(path)
	if err != nil {
		return err
	}
	usage, err := group.Usage()
	if err != nil {
		return fmt.Errorf("cannot decrease memory limits: read the memory usage of %s: %w", subject, err)
	}
	if usage.WorkingSet >= uint64(desired) {
		return fmt.Errorf("cannot decrease memory limits: attempting to set %s memory limit (%d) below current usage (%d)",
			subject, desired, usage.WorkingSet)
	}
	return nil
}

// resizeFailed records a failed update, and returns the time until the next attempt. The message contains the memory usage,
// so without that delay each status write would wake the worker for another attempt and another write.
func (s *starter) resizeFailed(pod *corev1.Pod, name string, err error) time.Duration {
	if _, repeated := s.progress.failures[name]; !repeated {
		s.resizeEvent(corev1.EventTypeWarning, "ResizeError", resources.Message("error", pod, s.progress.generation, err.Error()))
	}
	if s.progress.failures == nil {
		s.progress.failures = map[string]resizeFailure{}
	}
	s.progress.failures[name] = resizeFailure{message: err.Error(), retryAt: time.Now().Add(s.m.cfg.Timing.Pull)}
	return s.m.cfg.Timing.Pull
}

// trackResize notices a resize that an earlier agent has left unfinished, and reports the completion of an active one.
func (s *starter) trackResize(allocated *corev1.Pod) {
	inProgress := s.resizeInProgress(allocated)
	switch {
	case inProgress && !s.progress.active:
		s.progress.active = true
		s.progress.generation = allocated.Generation
	case !inProgress && s.progress.active:
		s.resizeEvent(corev1.EventTypeNormal, "ResizeCompleted", resources.Message("completed", allocated, s.progress.generation, ""))
		s.progress = resizeProgress{pending: s.progress.pending}
	}
}

// resizeInProgress reports whether a running container or the pod's cgroup has yet to get the allocated resources.
func (s *starter) resizeInProgress(allocated *corev1.Pod) bool {
	if s.containersNeedResize(allocated) {
		return true
	}
	current := s.state.rec.Resources
	if current == nil || !s.state.rec.Sandbox {
		return false
	}
	desired := s.box.podResources(allocated)
	return !apiequality.Semantic.DeepEqual(current.CPU, desired.CPU) || !apiequality.Semantic.DeepEqual(current.Memory, desired.Memory)
}

func (s *starter) containersNeedResize(allocated *corev1.Pod) bool {
	found := false
	eachContainer(allocated, func(c *corev1.Container, _ bool) {
		f := s.state.rec.Facts.Containers[c.Name]
		found = found || (f.Running() && needsResize(allocated, c, f))
	})
	return found
}

// needsResize reports whether the container's current attempt has other resources than the pod's spec gives it.
func needsResize(pod *corev1.Pod, c *corev1.Container, f *status.Container) bool {
	if f.Resources == nil {
		return false
	}
	ownChanged := !apiequality.Semantic.DeepEqual(f.Resources, &c.Resources)
	desired := resources.Effective(c.Resources, resources.PodLevel(pod))
	return ownChanged || !apiequality.Semantic.DeepEqual(currentResources(pod, f), desired)
}

// currentResources returns the resources of the container's current attempt, including the limits that it has inherited.
func currentResources(pod *corev1.Pod, f *status.Container) corev1.ResourceRequirements {
	if f.PodResources == nil {
		return resources.Effective(*f.Resources, resources.PodLevel(pod))
	}
	return resources.Effective(*f.Resources, *f.PodResources)
}

// setResources records that the container's current attempt has the resources in the pod's spec.
func setResources(pod *corev1.Pod, c *corev1.Container, f *status.Container) {
	f.Resources = c.Resources.DeepCopy()
	f.PodResources = new(resources.PodLevel(pod))
}

// firstAllocation returns the allocation for a pod whose record has none. Containers that have run keep their resources.
func firstAllocation(pod *corev1.Pod, facts *status.Facts) resources.Allocation {
	a := resources.Desired(pod)
	for name, f := range facts.Containers {
		if f.Resources != nil {
			a[name] = *f.Resources.DeepCopy()
		}
	}
	return a
}
