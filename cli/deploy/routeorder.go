package deploy

import (
	"maps"
	"slices"

	"github.com/holt-project/holt/cli/apply"
)

// routeOnceReady holds back the sites and Services that take requests away from working pods, until their new backends are ready.
func (p *planner) routeOnceReady() {
	if len(p.live.members(p.project.record)) == 0 {
		return
	}
	desired := newState(p.objects())
	for i := 0; i < len(p.plan.stages); i++ {
		stage := p.plan.stages[i]
		starting := startingWorkloads(slices.Concat(p.plan.stages[i:]...))
		waiting := slices.DeleteFunc(slices.Clone(stage), func(s *step) bool {
			return !leadsToAny(s.object, starting, desired) || !p.takesOverRequests(s)
		})
		if len(waiting) == 0 {
			continue
		}
		last := i
		for j := i; j < len(p.plan.stages); j++ {
			backends := startingWorkloads(p.plan.stages[j])
			if slices.ContainsFunc(waiting, func(s *step) bool { return leadsToAny(s.object, backends, desired) }) {
				last = j
			}
		}
		// Another site of the host may be giving up the path that a waiting one gets.
		for _, s := range stage {
			isOfItsHost := func(site *step) bool { return s.live != nil && sharesHost(s.live, site.object) }
			if !slices.Contains(waiting, s) && slices.ContainsFunc(waiting, isOfItsHost) && p.takesOverRequests(s) {
				waiting = append(waiting, s)
			}
		}
		p.plan.stages[i] = slices.DeleteFunc(stage, func(s *step) bool { return slices.Contains(waiting, s) })
		p.plan.stages = slices.Insert(p.plan.stages, last+1, waiting)
	}
}

// startingWorkloads returns the workloads of some steps that are new or down.
func startingWorkloads(steps []*step) (workloads []object) {
	for _, s := range steps {
		if isWorkload(s.object) && !isScaledToZero(s.object) && (s.live == nil || !isServing(s.live)) {
			workloads = append(workloads, s.object)
		}
	}
	return workloads
}

// startingBackends returns the long-running workloads that a stage creates or repairs, and to which a Service leads.
func (p *plan) startingBackends(stage []*step) []object {
	all := objectsOf(p.steps())
	changed := slices.DeleteFunc(slices.Clone(stage), func(s *step) bool { return !s.changesService() || s.applies == nil })
	return slices.DeleteFunc(startingWorkloads(changed), func(workload object) bool {
		return !isStoppable(workload) || !slices.ContainsFunc(all, func(u object) bool { return selects(u, workload) })
	})
}

// takesOverRequests reports whether a step gives a Service other pods, or writes a site for a host that the project serves already.
// A site whose present Services change as well does not count, because its old version might not work with them.
func (p *planner) takesOverRequests(s *step) bool {
	switch {
	case s.action == leavesAlone:
		return false
	case is(s.object, apply.Service):
		return s.action == changes && !isHeadless(s.object) && !p.changesItsClients(s) && p.leavesServingPods(s)
	case !is(s.object, apply.Ingress, routeKind):
		return false
	case s.live == nil:
		return slices.ContainsFunc(p.live.members(p.project.record), func(site object) bool { return sharesHost(site, s.object) })
	}
	changed := byKey(objectsOf(p.steps(), changes, replaces))
	hasChanged := func(path declaredPath) bool {
		return changed[key{apply.Service, s.live.GetNamespace(), path.service}] != nil
	}
	return !slices.ContainsFunc(declaredPaths(s.live), hasChanged)
}

// changesItsClients reports whether the plan writes a workload that is not behind a Service. That may need the Service's new pods, as a
// migration needs the new database.
func (p *planner) changesItsClients(service *step) bool {
	return slices.ContainsFunc(p.steps(), func(s *step) bool {
		return isWorkload(s.object) && s.action != leavesAlone && !selects(service.object, s.object)
	})
}

// leavesServingPods reports whether a Service's new selector drops a workload that serves, and that the plan does not replace.
func (p *planner) leavesServingPods(service *step) bool {
	desired := byKey(p.objects())
	return slices.ContainsFunc(slices.Collect(maps.Values(p.live.objects)), func(u object) bool {
		stays := desired[keyOf(u)] == nil || selects(service.live, desired[keyOf(u)])
		return isStoppable(u) && isServing(u) && stays && selects(service.live, u) && !selects(service.object, u)
	})
}

func sharesHost(a, b object) bool {
	return is(a, apply.Ingress, routeKind) && is(b, apply.Ingress, routeKind) && overlap(hostsAndPorts(a), hostsAndPorts(b))
}

// leadsToAny reports whether an object is a Service or a site that leads to one of the workloads, through the desired Services.
func leadsToAny(u object, workloads []object, desired state) bool {
	var paths []declaredPath
	if is(u, apply.Ingress, routeKind) {
		paths = declaredPaths(u)
	}
	return slices.ContainsFunc(workloads, func(workload object) bool {
		isItsBackend := func(path declaredPath) bool { return path.leadsTo(workload, u, desired) }
		return selects(u, workload) || slices.ContainsFunc(paths, isItsBackend)
	})
}
