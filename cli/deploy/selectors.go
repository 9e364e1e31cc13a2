package deploy

import (
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/cli/apply"
)

// bridgeSelectors lets a Service lead to both versions of a rolling update that changes the labels which it selects.
func (p *planner) bridgeSelectors() {
	steps := p.steps()
	for _, service := range steps {
		if service.action != changes || !is(service.object, apply.Service) {
			continue
		}
		for _, s := range steps {
			if s.live != nil && rolls(s.object) && selects(service.object, s.object) {
				p.bridgeSelector(service, s)
			}
		}
	}
}

// bridgeSelector drops the labels that the old pods lack from a Service's selector, until the workload has rolled out. It does nothing
// if the rest would select another workload.
func (p *planner) bridgeSelector(service, workload *step) {
	before := labels.SelectorFromSet(selectorOf(service.live))
	shared := selectorOf(service.object)
	for _, pod := range p.live.activePods(workload.live) {
		if !before.Empty() && before.Matches(labels.Set(pod.Labels)) {
			maps.DeleteFunc(shared, func(name, value string) bool { return pod.Labels[name] != value })
		}
	}
	if len(shared) == 0 || len(shared) == len(selectorOf(service.object)) {
		return
	}
	bridge := service.applies.DeepCopy()
	maps.DeleteFunc(field[map[string]any](bridge, "spec.selector"), func(name string, _ any) bool { return !shared.Has(name) })
	isCaught := func(u object) bool {
		if is(u, apply.Pod) {
			return metav1.GetControllerOf(u) == nil && labels.SelectorFromSet(shared).Matches(labels.Set(u.GetLabels()))
		}
		return (isStoppable(u) || is(u, apply.Job)) && keyOf(u) != keyOf(workload.object) && selects(bridge, u) && !selects(service.object, u)
	}
	if !slices.ContainsFunc(p.objects(), isCaught) && len(p.live.where(isCaught)) == 0 {
		service.applies = bridge
		service.appliesLast = service.object
	}
}

func selectorOf(service object) labels.Set {
	selector := labels.Set{}
	for name, value := range field[map[string]any](service, "spec.selector") {
		selector[name], _ = value.(string) // the API rejects anything else
	}
	return selector
}
