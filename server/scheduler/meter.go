package scheduler

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
)

// Meter counts the scheduler's work. The loop's goroutine calls it.
type Meter interface {
	// Decided records how long the search for a pod's node took.
	Decided(took time.Duration)
	// Attempted records one attempt, which includes the binding. result is scheduled, unschedulable or error.
	Attempted(profile, result string, took time.Duration)
	// Scheduled records how many attempts a bound pod needed, and how long it took from its arrival in the queue.
	Scheduled(attempts int, took time.Duration)
}

// stopwatch times the pods on their way through the scheduler. It reads the clock, but no plan depends on it.
// Without a meter it tracks nothing.
type stopwatch struct {
	meter Meter
	pods  map[podKey]*timedPod
}

type timedPod struct {
	pod      *corev1.Pod
	queued   time.Time
	attempts int
	// binding is when the attempt began whose binding is being written; zero otherwise.
	binding time.Time
}

// waits notes a pod that needs a node. If its binding was written, that write has failed.
func (s *stopwatch) waits(pod *corev1.Pod) {
	switch t := s.pods[keyOf(pod)]; {
	case s.meter == nil:
	case t == nil || t.pod.UID != pod.UID:
		s.pods[keyOf(pod)] = &timedPod{pod: pod, queued: time.Now()}
	case !t.binding.IsZero():
		s.meter.Attempted(pod.Spec.SchedulerName, "error", time.Since(t.binding))
		t.binding = time.Time{}
	}
}

// decided notes the end of the search for a node.
func (s *stopwatch) decided(began time.Time) {
	if s.meter != nil {
		s.meter.Decided(time.Since(began))
	}
}

// tried notes the end of an attempt. If the pod has a place, the attempt goes on until a later view shows the binding.
func (s *stopwatch) tried(pod *corev1.Pod, began time.Time, placed bool) {
	t := s.pods[keyOf(pod)]
	if t == nil {
		return
	}
	t.attempts++
	if placed {
		t.binding = began
	} else {
		s.meter.Attempted(pod.Spec.SchedulerName, "unschedulable", time.Since(began))
	}
}

// left notes a pod that needs no node, because it is bound or deleted.
func (s *stopwatch) left(v fsm.View, k fsm.Key) {
	key := podKey{Namespace: k.Namespace, Name: k.Name}
	t := s.pods[key]
	if t == nil {
		return
	}
	delete(s.pods, key)
	if o, ok := v.Get(k); ok && !t.binding.IsZero() && o.Value.GetUID() == t.pod.UID && o.Value.(*corev1.Pod).Spec.NodeName != "" {
		s.meter.Attempted(t.pod.Spec.SchedulerName, "scheduled", time.Since(t.binding))
		s.meter.Scheduled(t.attempts, time.Since(t.queued))
	}
}
