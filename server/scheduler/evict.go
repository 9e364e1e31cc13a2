package scheduler

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// preempt evicts pods of lower priority if that makes room for the pod. It returns the nominated node, or a message that says
// why no node was found.
func (r *round) preempt(pod *corev1.Pod, d *decision, nominated []*placed) (nodeName, message string) {
	r.clearNomination(keyOf(pod))
	if len(r.state.cache.order) == 0 {
		return "", ""
	}
	if p := pod.Spec.PreemptionPolicy; p != nil && *p == corev1.PreemptNever {
		return "", "preemption: not eligible due to preemptionPolicy=Never."
	}
	if r.victimsTerminating(pod) {
		r.nominate(pod, pod.Status.NominatedNodeName)
		return pod.Status.NominatedNodeName, "preemption: not eligible due to a terminating pod on the nominated node."
	}
	s := &search{cache: r.state.cache, pod: pod, nominated: nominated, budgets: &r.budgets, victims: r.victims}
	found, reasons := s.run(d.open)
	if found == nil {
		if reasons[reasonProtected] > 0 {
			d.wakes |= budgetChanged
		}
		if rest := len(r.state.cache.order) - len(d.open); rest > 0 {
			reasons[reasonNoHelp] += rest
		}
		return "", "preemption: " + summary(len(r.state.cache.order), reasons)
	}
	d.wakes |= budgetChanged | podGone
	d.soon = r.evict(pod, found)
	r.nominate(pod, found.on.obj.Name)
	return found.on.obj.Name, ""
}

// victimsTerminating reports whether preempted pods of lower priority are still terminating on the pod's nominated node.
func (r *round) victimsTerminating(pod *corev1.Pod) bool {
	n := r.state.cache.nodes[pod.Status.NominatedNodeName]
	if n == nil || slices.ContainsFunc(r.state.cache.checks(pod, anyFilter), func(c check) bool { return c.unresolvable && !c.admits(n.slot) }) {
		return false
	}
	for _, p := range n.pods {
		c := podutil.Condition(p.pod, corev1.DisruptionTarget)
		if p.pod.DeletionTimestamp != nil && priority(p.pod) < priority(pod) && c != nil && c.Reason == corev1.PodReasonPreemptionByScheduler {
			return true
		}
	}
	return false
}

// evict deletes the victims if their budgets already record these disruptions. Otherwise it only charges the budgets, and
// returns true. The write of a budget then wakes the pod, and its next attempt deletes the victims.
func (r *round) evict(pod *corev1.Pod, o *candidate) (charged bool) {
	for _, v := range o.victims {
		charged = r.budgets.charge(v.pod) || charged
	}
	if charged {
		return true
	}
	for _, v := range o.victims {
		r.victims[keyOf(v.pod)] = true
		r.state.evicted[keyOf(v.pod)] = keyOf(pod)
		victim := v.pod.DeepCopy()
		setCondition(victim, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
			Reason: corev1.PodReasonPreemptionByScheduler, ObservedGeneration: victim.Generation,
			Message: pod.Spec.SchedulerName + ": preempting to accommodate a higher priority pod"}, r.now)
		r.plan.Delete("pods", victim)
		r.plan.Report("pods", v.pod, corev1.EventTypeNormal, "Preempted", "Preempted by pod "+string(pod.UID)+" on node "+o.on.obj.Name)
	}
	return false
}

// checkEvictions retries a preempting pod if the deletion of its victim failed, for example on a conflict. No event would
// wake the pod in that case.
func (r *round) checkEvictions() {
	for victim, by := range r.state.evicted {
		o, exists := r.view.Get(fsm.Key{Resource: "pods", Namespace: victim.Namespace, Name: victim.Name})
		if w := r.state.queue.idle[by]; w != nil && exists && o.Value.GetDeletionTimestamp() == nil {
			r.state.queue.backoff(w, r.now)
		}
	}
	clear(r.state.evicted)
}
