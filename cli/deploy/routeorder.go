package deploy

import "slices"

// routeOnceReady holds back a site that takes requests away from a working one, until the new workloads to which it leads are ready.
func (p *planner) routeOnceReady() {
	for i := 0; i < len(p.plan.stages); i++ {
		pending := objectsOf(slices.Concat(p.plan.stages[i:]...), creates)
		var staying, waiting []*step
		for _, s := range p.plan.stages[i] {
			if p.takesOverRequests(s) && p.leadsToAny(s.object, pending) {
				waiting = append(waiting, s)
			} else {
				staying = append(staying, s)
			}
		}
		if len(waiting) > 0 {
			p.plan.stages[i] = staying
			p.insertAfterBackends(i, waiting)
		}
	}
}

// insertAfterBackends makes a stage of some sites, behind the given stage and the last one that creates any of their backends.
func (p *planner) insertAfterBackends(stage int, sites []*step) {
	for i := stage; i < len(p.plan.stages); i++ {
		isLeadingThere := func(s *step) bool { return p.leadsToAny(s.object, objectsOf(p.plan.stages[i], creates)) }
		if slices.ContainsFunc(sites, isLeadingThere) {
			stage = i
		}
	}
	p.plan.stages = slices.Insert(p.plan.stages, stage+1, sites)
}

// takesOverRequests reports whether a step writes a site for a host that the project serves already. A site whose present Services
// change as well does not count, because its old version might not work with them.
func (p *planner) takesOverRequests(s *step) bool {
	if !is(s.object, ingressKind, routeKind) || s.action == leavesAlone {
		return false
	}
	if s.live != nil {
		changed := byKey(objectsOf(p.steps(), changes, replaces))
		hasChanged := func(path declaredPath) bool {
			return changed[key{serviceKind, s.live.GetNamespace(), path.service}] != nil
		}
		return !slices.ContainsFunc(declaredPaths(s.live), hasChanged)
	}
	return slices.ContainsFunc(p.live.members(p.project.record), func(site object) bool { return sharesHost(site, s.object) })
}

func sharesHost(a, b object) bool {
	return is(a, ingressKind, routeKind) && is(b, ingressKind, routeKind) && overlap(hostsAndPorts(a), hostsAndPorts(b))
}

// leadsToAny reports whether a site leads to a workload among the objects, through the version's Services.
func (p *planner) leadsToAny(site object, objects []object) bool {
	desired := newState(p.objects())
	for _, path := range declaredPaths(site) {
		if slices.ContainsFunc(objects, func(u object) bool { return isWorkload(u) && path.leadsTo(u, site, desired) }) {
			return true
		}
	}
	return false
}
