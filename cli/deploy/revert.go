package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// This file takes a rejected release back. It is a rollback, limited to the objects that the deploy has reached.

// recoveryAfterFailure is how long the sites may take to answer again once a rollout has failed, which has usually taken a while.
const recoveryAfterFailure = 2 * time.Second

// rejection is the error of a release that has failed in a guarded Deployment, or has made the sites worse.
type rejection struct {
	error
	// isFinal means that the deploy would fail without a guard too.
	isFinal bool
}

// rejectIfSitesAreWorse turns the failure of a rollout into a rejection if the part that has rolled out harms the sites.
func (e *executor) rejectIfSitesAreWorse(ctx context.Context, p *planner, scope siteScope, failure error) error {
	_, isRejection := errors.AsType[rejection](failure)
	if failure == nil || isRejection || ctx.Err() != nil {
		return failure
	}
	options := e.Options
	options.Patience = min(e.Patience, recoveryAfterFailure)
	impatient := newDeployed(e.name, e.reader, options)
	impatient.project = e.project
	verdict := impatient.checkSites(ctx, p, scope)
	if verdict != nil && ctx.Err() == nil {
		e.say("Warning: %v.", verdict)
	}
	if _, isWorse := errors.AsType[rejection](verdict); isWorse {
		return rejection{error: failure, isFinal: true}
	}
	return failure
}

// revertIfRejected follows a deploy that has failed, while the lock is still held.
func (e *executor) revertIfRejected(ctx context.Context, p *planner, failure error) {
	rejected, isRejection := errors.AsType[rejection](failure)
	if !isRejection {
		return
	}
	v, err := p.revertedVersion(e.reached, e.state())
	if err != nil {
		e.say("Nothing was rolled back, because %v.", err)
	} else {
		err = e.revert(ctx, v, p)
		e.isReverted = err == nil
		if err != nil && ctx.Err() != nil {
			e.say("Warning: the rollback was interrupted, so some services may still run the rejected release.")
		} else if err != nil {
			e.say("Warning: the services could not be rolled back: %v", err)
		}
	}
	if !rejected.isFinal {
		e.say("To accept this release anyway, run the command again with --no-guard.")
	}
}

// revertedVersion returns the last good version of the objects that a deploy has reached. The error continues a sentence.
func (p *planner) revertedVersion(reached []*step, live state) (*version, error) {
	h := p.project.history
	good := byKey(h.running().objects())
	affected := reached
	if p.followsAbandoned {
		affected = p.steps()
	}
	isPausing := func(s *step) bool {
		isChanged := s.action != leavesAlone || !equality.Semantic.DeepEqual(s.object, good[keyOf(s.object)])
		return isChanged && s.object.GetAnnotations()[compose.FailureActionAnnotation] == compose.FailureActionPause
	}
	migrations := sets.New(h.Migrations...)
	for _, u := range live.members(p.project.record) {
		if good[keyOf(u)] == nil && hasFinished(u) { // only its exit has shown that the new service is a task
			migrations.Insert(apply.Name(u))
		}
	}
	switch at := slices.IndexFunc(affected, isPausing); {
	case len(h.Releases) == 0:
		return nil, errors.New("the project has no saved release")
	case len(migrations) > 0:
		return nil, fmt.Errorf("%s may have migrated data that the old version cannot use", strings.Join(sets.List(migrations), " and "))
	case at >= 0:
		return nil, fmt.Errorf("%s has failure_action: pause", serviceName(affected[at].object))
	case h.running().Compose != p.isCompose:
		return nil, errors.New("the last good release was made from another kind of files")
	}
	v := &version{isCompose: p.isCompose, isNamed: true, rollback: h.running(), scope: p.revertScope(affected, live)}
	restored := append(v.rollback.restorable(v.rollback.objects(), live), p.project.restoredFromCopies(v.rollback, live)...)
	v.stages = [][]object{slices.DeleteFunc(restored, func(u object) bool { return !v.scope.Has(keyOf(u)) })}
	p.keepAddresses(v.objects(), live)
	if !p.isCompose {
		v.created = sets.KeySet(byKey(objectsOf(reached, creates))).Intersection(sets.KeySet(uses(v.objects())))
		sources := slices.DeleteFunc(p.live.members(p.project.record), func(u object) bool { return !is(u, apply.Secret, apply.ConfigMap) })
		stampConfiguration(append(sources, v.objects()...), p.project.record)
	} else if !v.rollback.StableNames {
		keepStableNames(v, byKey(p.objects()))
	}
	inVersion := byKey(v.objects())
	for _, s := range reached {
		isRestored := h.mayRestore(s.object) || inVersion[keyOf(s.object)] != nil || p.isCompose && is(s.object, apply.Secret)
		if s.action == changes && (!isRestored || s.optsOut()) {
			v.remarks = append(v.remarks, fmt.Sprintf("Warning: %s keeps its new version.", apply.Name(s.object)))
		}
	}
	keepsItsChange := func(s *step) bool { return s.action != leavesAlone && !v.scope.Has(keyOf(s.object)) }
	coversEarlierDeploys := !p.followsUnfinished || p.followsAbandoned && p.selection == nil
	v.undoesAll = coversEarlierDeploys && len(v.remarks) == 0 && !slices.ContainsFunc(affected, keepsItsChange)
	if err := checkRestorable(v, live); err != nil {
		return nil, fmt.Errorf("the last good release cannot be restored: %w", err)
	}
	return v, nil
}

// revertScope returns the objects that go back. A workload stays if it has opted out, or if its guard has kept its old pods anyway,
// so that holt status goes on explaining the rejection. That cannot be if its template has the hash of a configuration that goes back.
// After an abandoned deploy, any old pods may be that one's, so all go back.
func (p *planner) revertScope(reached []*step, live state) sets.Set[key] {
	scope := sets.New[key]()
	good := byKey(p.project.history.running().objects())
	keepsItsConfiguration := func(u object) bool { return good[keyOf(u)] != nil && versionOf(good[keyOf(u)]) == versionOf(u) }
	var optedOut, others []object
	for _, s := range reached {
		present := live.get(s.object)
		switch {
		case apply.PodSpec(s.object) == nil:
			scope.Insert(keyOf(s.object))
		case s.optsOut():
			optedOut = append(optedOut, s.object)
		case present != nil && isRejected(present) && !p.followsAbandoned && keepsItsConfiguration(s.object):
			others = append(others, s.object)
		default:
			others = append(others, s.object)
			scope.Insert(keyOf(s.object))
		}
	}
	for _, l := range p.leftovers {
		if p.followsAbandoned { // that deploy may have changed or created it
			scope.Insert(keyOf(l.live))
		}
	}
	shared := uses(others)
	for k := range uses(optedOut) {
		if shared[k] == "" {
			scope.Delete(k)
		}
	}
	for _, u := range objectsOf(reached) {
		if slices.ContainsFunc(optedOut, func(workload object) bool { return selects(u, workload) }) {
			scope.Delete(keyOf(u))
		}
	}
	for k, u := range p.live.objects { // the deploy may have pruned it
		if good[keyOf(u)] != nil && live.objects[k] == nil {
			scope.Insert(k)
		}
	}
	return scope
}

// revert applies the reverted version. It forgets only the deploy's own baseline, because the sites may still be broken by an
// earlier deploy, which has reached other services.
func (e *executor) revert(ctx context.Context, v *version, failed *planner) error {
	p, _, err := e.previewPlan(ctx, v)
	if err != nil {
		return err
	}
	if !p.changesNothing() {
		// A workload that stays as it is must not hold the others up.
		for i, stage := range p.plan.stages {
			p.plan.stages[i] = slices.DeleteFunc(stage, func(s *step) bool { return s.action == leavesAlone })
		}
		e.say("Rolling back to release %d:", e.history.Releases[0].Number)
		for _, l := range summarize(slices.Concat(p.steps(), p.leftovers), p.isCompose) {
			e.say("%-9s %s", l.action, l)
		}
		back := e.newExecutor(&p.plan, "roll back again")
		if err := runSteps(ctx, back.runStages, back.freeAddresses, back.verifyAll, back.prune); err != nil {
			return err
		}
	}
	e.sayAll(v.remarks)
	isStillNeeded := func(goodCopy object) bool { return !v.scope.Has(originalOf(goodCopy)) }
	if err := e.deleteGoodCopies(ctx, slices.DeleteFunc(e.state().goodCopies(e.record), isStillNeeded)); err != nil {
		return err
	}
	if e.Update { // or the next deploy would get the rejected images too
		clear(e.record.pins)
		maps.Copy(e.record.pins, v.rollback.Pins)
		if err := e.cluster.Apply(ctx, e.record.object()); err != nil {
			return err
		}
	}
	if v.undoesAll {
		e.history.Unfinished = nil
	}
	e.history.IsAbandoned = failed.followsAbandoned && !v.undoesAll
	e.history.dropBaseline(failed.ownBaseline)
	return e.saveHistory(ctx)
}

// noteMigrations saves the names of the steps that may migrate data before they run, so that a later deploy knows of them too.
func (e *executor) noteMigrations(ctx context.Context, stage []*step) error {
	if !slices.ContainsFunc(stage, (*step).mayMigrate) || len(e.history.Releases) == 0 || e.plan.isRollback {
		return nil
	}
	names := sets.New(e.history.Migrations...)
	for _, s := range stage {
		if s.mayMigrate() {
			names.Insert(apply.Name(s.object))
		}
	}
	e.history.Migrations = sets.List(names)
	return e.saveHistory(ctx)
}
