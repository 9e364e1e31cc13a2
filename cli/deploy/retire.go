package deploy

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
)

// retire prunes the leftovers on which a site may still depend, and checks the sites without them. It takes the release back if they
// are worse. The other leftovers come later, because a rollback could not bring them back.
func (e *executor) retire(ctx context.Context, p *planner, scope siteScope) error {
	if len(scope.sites) == 0 || p.baseline() == nil {
		return nil
	}
	live := e.state()
	if err := e.recheckLeftovers(live); err != nil {
		return err
	}
	retired := p.retirable()
	if len(retired) == 0 {
		return nil
	}
	e.plan.leftovers = slices.DeleteFunc(e.plan.leftovers, func(l *step) bool { return slices.Contains(retired, l.live) })
	if err := e.pruneNow(ctx, retired); err != nil {
		return err
	}
	remainingPods := func() (names []string) {
		now := e.state()
		for _, u := range retired {
			isThere := func(pod *corev1.Pod) bool { return now.get(podObject(pod)) != nil }
			if slices.ContainsFunc(live.podsOf(u), isThere) {
				names = append(names, serviceName(u))
			}
		}
		return names
	}
	if len(remainingPods()) > 0 {
		e.say("Waiting for the pruned pods to stop, to check the sites without them.")
	}
	if !awaitNone(ctx, remainingPods, time.Now().Add(min(e.Patience, maxStopTime))) {
		return errUnchecked
	}
	err := e.checkSites(ctx, p, scope)
	e.revertIfRejected(ctx, p, err)
	return err
}

// retirable returns the workloads, Services and NetworkPolicies that the plan prunes, and that the last good release has.
func (p *planner) retirable() []object {
	good := byKey(p.project.history.running().objects())
	return slices.DeleteFunc(p.toPrune(), func(u object) bool {
		return good[keyOf(u)] == nil || !is(u, apply.Deployment, apply.StatefulSet, apply.DaemonSet, apply.Service, policyKind)
	})
}

// keepAddresses gives the Services that a deploy has pruned the addresses that they had, because a proxy may have looked those up.
func (p *planner) keepAddresses(restored []object, live state) {
	for _, u := range restored {
		before := p.live.get(u)
		if is(u, apply.Service) && before != nil && live.get(u) == nil && field[string](before, "spec.clusterIP") != "" {
			spec := field[map[string]any](u, "spec")
			spec["clusterIP"] = field[string](before, "spec.clusterIP")
			spec["clusterIPs"] = field[[]any](before, "spec.clusterIPs")
		}
	}
}
