package deploy

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
)

// findLeftovers decides which of the project's other objects are pruned, and which are kept.
func (p *planner) findLeftovers() error {
	members := p.live.members(p.project.record)
	p.notes = append(p.notes, p.project.unlistedNotes(p.live)...)
	if p.selection != nil {
		p.notePostponedReruns(members)
		return p.checkClaims(p.removedServices(members), members)
	}
	desired := byKey(p.objects())
	var common []object // in both the cluster and the files, except for the kinds that projects may share
	for _, live := range members {
		switch {
		case is(live, apply.Namespace, apply.Definition) && desired[keyOf(live)] != nil:
		case desired[keyOf(live)] != nil:
			common = append(common, live)
		case isGoodCopy(live):
		case p.rollback != nil && !p.rollbackMayPrune(live):
		case p.scope != nil && !p.scope.Has(keyOf(live)):
		case p.files != nil && servesAny(live, sets.New(p.files.Inactive...)):
			p.leftovers = append(p.leftovers, &step{action: keeps, object: live, live: live, reason: keptForProfile})
		case p.rollback != nil && is(live, apply.Job):
			p.leftovers = append(p.leftovers, &step{action: prunes, object: live, live: live, reason: "only its failed Job"})
		default:
			p.leftovers = append(p.leftovers, &step{action: prunes, object: live, live: live})
		}
	}
	p.findPlainRevisions()
	if err := p.protectLeftovers(p.live, p.project.history); err != nil {
		return err
	}
	if err := p.checkName(common); err != nil {
		return err
	}
	if err := p.checkBackends(); err != nil {
		return err
	}
	return p.checkClaims(p.toPrune(), members)
}

// checkBackends fails if a guarded deploy would prune a Service to which one of its Ingresses leads.
func (p *planner) checkBackends() error {
	pruned := byKey(p.toPrune())
	for _, site := range p.objects() {
		if p.skipsTrials || !is(site, apply.Ingress) { // a route may name a Service in another namespace
			continue
		}
		for _, path := range declaredPaths(site) {
			if service := pruned[key{apply.Service, site.GetNamespace(), path.service}]; service != nil {
				return fmt.Errorf("%s leads to %s, which is no longer in your files: change the site too, or add --no-guard to prune the Service anyway",
					apply.Name(site), apply.Name(service))
			}
		}
	}
	return nil
}

const keptForProfile = "it is still in the file, although no profile selects it"

// removedServices returns the live workloads that the files no longer have.
func (p *planner) removedServices(members []object) []object {
	known := selection(nil).workloads(p.files).Insert(p.files.Inactive...)
	return slices.DeleteFunc(slices.Clone(members), func(live object) bool { return !isWorkload(live) || known.Has(serviceOf(live)) })
}

// checkName keeps two unrelated directories with the same name, such as k8s, from pruning each other's objects.
//
// If the name was derived rather than chosen, the files must have some object in common with the live project before
// anything is pruned, and a long-running workload in common before such a workload is pruned. Unrelated projects may well
// share the name of a Secret, but rarely that of a workload.
func (p *planner) checkName(common []object) error {
	if p.isNamed {
		return nil
	}
	longRunning := func(u object) bool { return apply.PodSpec(u) != nil && !is(u, apply.Job) }
	sharesWorkload := slices.ContainsFunc(common, longRunning)
	for _, old := range p.toPrune() {
		if len(common) == 0 || (longRunning(old) && !sharesWorkload) {
			return fmt.Errorf("the cluster already has a project %s, which contains %s and none of the workloads in these files: "+
				"choose another name with --name, or replace that project with --name %[1]s", p.project.name, keyOf(old))
		}
	}
	return nil
}

// checkClaims fails if a new workload would mount a PVC that a leftover Recreate Deployment still uses. Pruning comes last,
// so a database that was renamed would otherwise run twice on the same volume. A Job is exempt if a Job among the members has shared the PVC.
func (p *planner) checkClaims(removed, members []object) error {
	for _, old := range removed {
		if !isRecreated(old) || isScaledToZero(old) || hasFinished(old) {
			continue
		}
		for _, u := range objectsOf(p.steps(), creates) {
			isPredecessor := func(other object) bool {
				return is(other, apply.Job) && overlap(mountedClaims(other), mountedClaims(u))
			}
			hasSharedBefore := is(u, apply.Job) && slices.ContainsFunc(members, isPredecessor)
			if overlap(mountedClaims(old), mountedClaims(u)) && !hasSharedBefore {
				return fmt.Errorf("%s would start on a volume that %s still uses: first run %s",
					apply.Name(u), apply.Name(old), p.project.command("delete --cascade=foreground", old))
			}
		}
	}
	return nil
}
