package deploy

import (
	"context"
	"slices"

	"github.com/holt-project/holt/cli/apply"
)

// Remove deletes the project's objects. It keeps those that hold data, except for its PVCs if withVolumes is set.
func (d *Deployed) Remove(ctx context.Context, withVolumes bool) error {
	if err := d.loadDependents(ctx, d.record, nil); err != nil {
		return err
	}
	live := d.state()
	p, err := d.planRemoval(live, withVolumes)
	if err != nil {
		return err
	}
	d.printPlan(p, slices.ContainsFunc(objectsOf(p.steps()), isComposeService), nil)
	if !withVolumes {
		if err := d.confirmDiscard(ctx, p, live); err != nil {
			return err
		}
	}
	if proceed, err := d.confirm(); !proceed {
		return err
	}
	var noteRemovedClaims func(context.Context) error
	if withVolumes {
		noteRemovedClaims = func(ctx context.Context) error { return d.noteRemovedClaims(ctx, p, live) }
	}
	if err := d.whileLocked(ctx, p, d.newExecutor(p, "remove the project again").runStages, noteRemovedClaims); err != nil {
		return err
	}
	if p.keepsData() {
		d.say("The project %s is removed, except for the objects above that are kept. The next deploy uses them again.", d.name)
		return nil
	}
	d.say("The project %s is removed. Its namespace stays, with any pushed images and any PVCs that a StatefulSet has created.", d.name)
	return nil
}

// planRemoval deletes the workloads first, because their pods need their Services and policies until they have stopped.
func (p project) planRemoval(live state, withVolumes bool) (*plan, error) {
	result := &plan{notes: p.unlistedNotes(live)}
	for _, u := range slices.Concat(p.oneOffs(live), live.members(p.record)) {
		result.leftovers = append(result.leftovers, &step{action: prunes, object: u, live: u})
	}
	if err := result.protectLeftovers(live, &history{}); err != nil {
		return nil, err
	}
	var workloads, others, kept []*step
	for _, s := range result.leftovers {
		switch {
		case withVolumes && (is(s.live, apply.Claim) || is(s.live, apply.StatefulSet) && s.action == keeps):
			s.reason = "with all its data"
		case is(s.live, apply.Claim):
			s.reason = "--volumes is not set"
			fallthrough
		case s.action == keeps:
			kept = append(kept, s)
			continue
		}
		s.action = deletes
		s.removes = []object{s.live}
		s.replacesPods = true
		s.before = skipPauses(live, s.live)
		if apply.PodSpec(s.live) != nil {
			workloads = append(workloads, s)
		} else {
			others = append(others, s)
		}
	}
	result.leftovers = kept
	result.stages = groupBy(workloads, stageOf)
	slices.Reverse(result.stages)

	// The record stays for as long as it leads to objects.
	records := &step{action: leavesAlone, object: p.record.object()}
	for _, u := range []object{live.get(p.history.key()), live.get(records.object)} {
		if u != nil && (u.GetName() == p.history.name || !result.keepsData()) {
			records.removes = append(records.removes, u)
		}
	}
	result.stages = append(result.stages, others, []*step{records})
	return result, nil
}

// keepsData reports whether a removal leaves other objects than Namespaces.
func (p *plan) keepsData() bool {
	return slices.ContainsFunc(p.leftovers, func(l *step) bool { return !is(l.live, apply.Namespace) })
}
