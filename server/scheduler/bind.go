package scheduler

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// binding is a placement that may wait for a webhook. It is written under the pod's own key, so other pods go on.
type binding struct {
	bound    *corev1.Pod
	attempts int
	written  bool
}

func (r *round) bind(w *waiting, on *node) {
	bound := w.pod.DeepCopy()
	bound.Spec.NodeName = on.obj.Name
	k := keyOf(bound)
	key := fsm.Key{Resource: "pods", Namespace: bound.Namespace, Name: bound.Name}
	if r.state.slowBindings() {
		r.state.bindings[key] = &binding{bound: bound, attempts: w.attempts}
		r.plan.Next = append(r.plan.Next, key)
	} else {
		writeBinding(&r.plan, bound)
	}
	r.state.queue.drop(k)
	r.clearNomination(k)
	r.state.cache.add(bound, on)
	r.state.happened |= podAdded
	r.state.changed[key] = true // if the write fails, the view shows that the pod still waits
}

func writeBinding(p *controllers.Plan, bound *corev1.Pod) {
	p.Bind(bound)
	p.Report("pods", bound, corev1.EventTypeNormal, "Scheduled", "Successfully assigned "+bound.Namespace+"/"+bound.Name+" to "+bound.Spec.NodeName)
}

// planBinding writes a binding. The key's next plan comes after that write, and returns the pod to the pass.
func (s *scheduler) planBinding(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	switch b := s.bindings[key]; {
	case b == nil:
	case !b.written:
		b.written = true
		p.Next = []fsm.Key{key}
		writeBinding(&p, b.bound)
	default:
		delete(s.bindings, key)
		s.changed[key] = true
		p.Next = pass
		if o, ok := v.Get(key); ok && o.Value.GetResourceVersion() == b.bound.ResourceVersion {
			s.queue.retry(&waiting{pod: o.Value.(*corev1.Pod), attempts: b.attempts}, now)
		}
	}
	return p
}
