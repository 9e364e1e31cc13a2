package pods

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/resources"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// allocatedPod returns the pod with the resources that the node has allocated to it. They differ from the spec while a
// resize is pending, also for containers that restart meanwhile.
func (s *starter) allocatedPod(pod *corev1.Pod) (*corev1.Pod, error) {
	if s.state.rec.Allocated == nil {
		s.state.rec.Allocated = firstAllocation(pod, &s.state.rec.Facts)
	}
	if s.state.rec.Allocated.Matches(pod) {
		s.m.allocations.set(pod)
		return pod, nil
	}
	allocated := s.state.rec.Allocated.ApplyTo(pod)
	reason := corev1.PodReasonInfeasible
	why := resources.Infeasible(s.m.cfg.Allocatable, pod)
	if why != "" {
		s.m.allocations.set(allocated)
	} else {
		reason = corev1.PodReasonDeferred
		why = s.m.allocations.resize(allocated, pod, s.state.wakeUp)
	}
	if why != "" {
		s.state.rec.Facts.Resize = &corev1.PodCondition{Type: corev1.PodResizePending, Status: corev1.ConditionTrue, Reason: reason, Message: why}
		return allocated, nil
	}
	s.state.rec.Allocated = resources.Desired(pod)
	s.m.admitter.update(s.state.uid, s.state.rec)
	return pod, s.state.save()
}

// resize gives a running container the resources in its spec, either in place or by a restart if its resize policy requires
// one. If the shim rejects the update, that is reported in a condition and an Event, and the resize is tried again later.
func (s *starter) resize(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container) (time.Duration, error) {
	if f.Resources == nil || apiequality.Semantic.DeepEqual(f.Resources, &c.Resources) {
		return forever, nil
	}
	if resources.NeedsRestart(c, f.Resources) {
		f.Outdated = true
		s.killer.markForRestart(pod, c, f, fmt.Sprintf("Container %s resize requires restart", c.Name), nil)
		return 0, s.state.save()
	}
	ctx, cancel := context.WithTimeout(ctx, s.m.cfg.Timing.Call)
	defer cancel()
	err := s.m.metrics.call("update_container", func() error { return s.box.shim.Update(ctx, f.ID, oci.Changed(pod, c)) })
	var shimErr *protocol.Error
	if errors.As(err, &shimErr) {
		s.state.rec.Facts.Resize = &corev1.PodCondition{Type: corev1.PodResizeInProgress, Status: corev1.ConditionTrue,
			Reason: corev1.PodReasonError, Message: err.Error()}
		s.state.event(c.Name, corev1.EventTypeWarning, "ResizeError", err.Error())
		return s.m.cfg.Timing.Pull, nil
	}
	if err != nil {
		return 0, err
	}
	f.Resources = c.Resources.DeepCopy()
	s.state.event(c.Name, corev1.EventTypeNormal, "ResizeCompleted", fmt.Sprintf("Pod resize completed: container %s", c.Name))
	return 0, s.state.save()
}

// resizePod adjusts the pod's cgroup to the pod's spec. It is called twice: to raise the limits before the containers grow
// (final is false), and to lower them after the containers have shrunk. The kernel does not let a cgroup have less than the
// cgroups inside it. If the shim rejects the update, resizePod records an Event and returns nil. The old limits stay in the
// record, so the next call tries again.
func (s *starter) resizePod(ctx context.Context, pod *corev1.Pod, final bool) error {
	have := s.state.rec.Resources
	want := oci.PodResources(pod, s.m.cfg.PodPids)
	if have != nil && !final {
		want = oci.Larger(have, want)
	}
	if have == nil || apiequality.Semantic.DeepEqual(have, want) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.m.cfg.Timing.Call)
	defer cancel()
	err := s.box.shim.Update(ctx, "", *want)
	var shimErr *protocol.Error
	if errors.As(err, &shimErr) {
		s.state.event("resize", corev1.EventTypeWarning, "ResizeError", err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	s.state.rec.Resources = want
	return s.state.save()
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
