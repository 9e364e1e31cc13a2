package scheduler

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/pdb"
)

// disruptionBudgets tracks the disruptions that PodDisruptionBudgets allow during one plan. A victim is evicted only after the
// charge to all its budgets is stored. A concurrent eviction makes that write fail, so no budget is overdrawn.
type disruptionBudgets struct {
	view  fsm.View
	now   time.Time
	by    map[string][]*budget // by namespace
	taken map[*budget]int32    // disruptions that the victims on the present node would take
}

// budget is one PodDisruptionBudget.
type budget struct {
	stored  *policyv1.PodDisruptionBudget
	next    *policyv1.PodDisruptionBudget // as this plan writes it; the stored one while nothing was charged
	selects labels.Selector
}

// of returns the budgets that must be charged before the pod is evicted.
func (p *disruptionBudgets) of(pod *corev1.Pod) []*budget {
	var all []*budget
	for _, b := range p.in(pod.Namespace) {
		if b.selects.Matches(labels.Set(pod.Labels)) && pdb.Costs(b.stored, pod, p.now) {
			all = append(all, b)
		}
	}
	return all
}

func (p *disruptionBudgets) in(namespace string) []*budget {
	if all, known := p.by[namespace]; known {
		return all
	}
	var all []*budget
	for o := range p.view.List(budgets, namespace) {
		b := o.Value.(*policyv1.PodDisruptionBudget)
		all = append(all, &budget{stored: b, next: b, selects: pdb.Selector(b)})
	}
	if p.by == nil {
		p.by = map[string][]*budget{}
	}
	p.by[namespace] = all
	return all
}

// begin resets the disruptions that take has counted, before the next node is searched.
func (p *disruptionBudgets) begin() { p.taken = map[*budget]int32{} }

// take reports whether the budgets allow this pod's disruption on top of the pods taken since begin. If so, it counts the pod.
func (p *disruptionBudgets) take(pod *corev1.Pod) bool {
	all := slices.DeleteFunc(p.of(pod), func(b *budget) bool { return !pdb.Costs(b.next, pod, p.now) })
	for _, b := range all {
		if pdb.Allowed(b.next) <= p.taken[b] {
			return false
		}
	}
	for _, b := range all {
		p.taken[b]++
	}
	return true
}

// charge takes the pod's disruption off its budgets. It reports whether that is yet to be written.
func (p *disruptionBudgets) charge(pod *corev1.Pod) bool {
	all := p.of(pod)
	for _, b := range all {
		if !pdb.Costs(b.next, pod, p.now) {
			continue
		}
		if b.next == b.stored {
			b.next = b.stored.DeepCopy()
		}
		if pdb.Spend(b.next, pod, p.now) != nil {
			break // the pod stays unpaid, so no plan evicts it
		}
	}
	return len(all) > 0
}

// changed returns the budgets that were charged.
func (p *disruptionBudgets) changed() []*policyv1.PodDisruptionBudget {
	var all []*policyv1.PodDisruptionBudget
	for _, ns := range slices.Sorted(maps.Keys(p.by)) {
		for _, b := range p.by[ns] {
			if b.next != b.stored {
				all = append(all, b.next)
			}
		}
	}
	return all
}
