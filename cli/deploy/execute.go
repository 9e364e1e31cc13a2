package deploy

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/sleep"
)

var (
	errOtherVersion = errors.New("someone else has changed its pods during the deploy, so it does not run the version in your files: deploy again")
	errScaledToZero = errors.New("someone else has scaled it to 0 during the deploy: deploy again")
	errDeleted      = errors.New("it was deleted during the deploy; a Job needs a ttlSecondsAfterFinished of at least 10, so that its result can be read")
)

// executor carries a plan out. It decides only whether the cluster has done what the plan asks for.
type executor struct {
	*Deployed
	watcher watcher
	plan    *plan
	// next is what the user should do after fixing the cause of a failure.
	next string
	// acceptsOldVersion means that a workload whose guard has rejected its new version may go on with the old one.
	acceptsOldVersion bool
	progress          map[*step]*progress
	// held names the workloads whose own spec keeps them from finishing their rollouts.
	held []string
	// reached has the steps of the stages that have begun. isReverted is set once they have been taken back.
	reached    []*step
	isReverted bool
	// hasRechecked is set by recheckLeftovers.
	hasRechecked bool
}

// progress is how far a step has come. Only one goroutine at a time works on a step.
type progress struct {
	// stored is the object as the step has last written or found it.
	stored     object
	hasEvicted bool
	// isStarting is set once the workload's pods need to prove that they stay up. They have if they are still ready with the same
	// number of restarts at steadyAt.
	isStarting bool
	restarts   int32
	steadyAt   time.Time
}

func (d *Deployed) newExecutor(p *plan, next string) *executor {
	e := &executor{Deployed: d, plan: p, next: next, progress: map[*step]*progress{}}
	e.watcher = watcher{Options: d.Options, changed: d.view.Changed(), state: d.state}
	for _, s := range p.steps() {
		e.progress[s] = &progress{stored: s.live, isStarting: s.live == nil || s.replacesPods || len(s.evicts) > 0}
	}
	return e
}

// applyNamespaces comes first, because the lock, the images and all other objects need them.
func (e *executor) applyNamespaces(ctx context.Context) error {
	namespaces := slices.DeleteFunc(e.plan.steps(), func(s *step) bool { return !is(s.object, apply.Namespace) })
	return together(namespaces, func(_ int, s *step) error { return e.write(ctx, s) })
}

func (e *executor) runStages(ctx context.Context) error {
	for i, stage := range e.plan.stages {
		if err := e.noteMigrations(ctx, stage); err != nil {
			return err
		}
		e.reached = append(e.reached, stage...)
		if err := e.prepare(ctx, stage); err != nil {
			return err
		}
		others := slices.DeleteFunc(slices.Clone(stage), func(s *step) bool { return is(s.object, apply.Namespace) })
		if err := e.writeBackendsFirst(ctx, others); err != nil {
			return err
		}
		isLast := len(slices.Concat(e.plan.stages[i+1:]...)) == 0
		if err := e.awaitWorkloads(ctx, stage, isLast); err != nil {
			return err
		}
	}
	return together(e.plan.steps(), func(_ int, s *step) error {
		if s.appliesLast == nil {
			return nil
		}
		return e.cluster.Apply(ctx, s.appliesLast)
	})
}

// writeBackendsFirst gives the workloads that are new or down some time to start before any trial begins, because a version on trial
// may need them. It does not insist on that, because they may just as well need that version.
func (e *executor) writeBackendsFirst(ctx context.Context, stage []*step) error {
	backends := e.plan.startingBackends(stage)
	if len(backends) == 0 || e.plan.skipsTrials {
		return e.writeAll(ctx, stage)
	}
	tried := slices.DeleteFunc(slices.Clone(stage), func(s *step) bool { return !s.isTried() })
	waits := func(s *step) bool {
		isBehindIt := func(workload *step) bool { return s.action == changes && selects(s.object, workload.object) }
		return s.isTried() || slices.ContainsFunc(tried, isBehindIt) // such a Service may work only with the new pods
	}
	first := slices.DeleteFunc(slices.Clone(stage), waits)
	if err := e.writeAll(ctx, first); err != nil || len(first) == len(stage) {
		return err
	}
	starting := func() (names []string) {
		live := e.state()
		for _, u := range backends {
			present := live.get(u)
			if present != nil && !isServing(present) && !hasFinished(present) && live.workload(present).restartCount() == 0 {
				names = append(names, serviceName(u))
			}
		}
		return names
	}
	if names := starting(); len(names) > 0 {
		e.say("Waiting up to %s for %s to start, before the other services are tried.", e.Patience, strings.Join(names, ", "))
	}
	if !awaitNone(ctx, starting, time.Now().Add(e.Patience)) {
		return ctx.Err()
	}
	return e.writeAll(ctx, slices.DeleteFunc(slices.Clone(stage), func(s *step) bool { return !waits(s) }))
}

func (e *executor) writeAll(ctx context.Context, steps []*step) error {
	for _, group := range groupBy(steps, rank) {
		if err := together(group, func(_ int, s *step) error { return e.write(ctx, s) }); err != nil {
			return err
		}
	}
	return nil
}

// rank orders the objects of a stage. Workloads follow the policies and bindings that their pods need, and an alias follows its target.
func rank(u object) int {
	if apply.PodSpec(u) != nil || aliasTarget(u) != "" {
		return 2*apply.Rank(u) + 1
	}
	return 2 * apply.Rank(u)
}

// prepare sends a stage's first patches, and waits until the objects that it removes are gone. A Job therefore never runs alongside
// its replacement.
func (e *executor) prepare(ctx context.Context, stage []*step) error {
	var patches []patch
	var removed []object
	for _, s := range stage {
		patches = append(patches, s.before...)
		removed = append(removed, s.removes...)
	}
	err := together(patches, func(_ int, p patch) error {
		if _, err := e.patch(ctx, p); !apierrors.IsNotFound(err) {
			return err
		}
		return nil // it has gone by itself
	})
	if err != nil {
		return err
	}
	if err := e.deleteAll(ctx, removed, metav1.DeletePropagationForeground); err != nil {
		return err
	}
	pending, err := e.watcher.await(ctx, removed, func(_ context.Context, live state, old object) (observation, error) {
		present := live.get(old)
		// Nothing watches a kind that the user may not list.
		isGone := present == nil || present.GetUID() != old.GetUID() || live.forbidden[kindOf(old)] != nil
		return observation{ready: isGone, isSilent: true}, nil
	})
	if err == nil && len(pending) > 0 {
		return fmt.Errorf("%s is still being deleted: check its finalizers and its pods", names(pending))
	}
	return err
}

func (e *executor) deleteAll(ctx context.Context, objects []object, policy metav1.DeletionPropagation) error {
	return together(objects, func(_ int, old object) error {
		if err := e.cluster.Delete(ctx, old, policy); err != nil {
			return fmt.Errorf("cannot delete %s: %w", apply.Name(old), err)
		}
		return nil
	})
}

// write applies a step's object, and sends the patches that follow. The new template is stored by then, so a patch that starts the
// workload does not start its old version.
func (e *executor) write(ctx context.Context, s *step) (err error) {
	done := e.progress[s]
	if s.applies != nil {
		if done.stored, err = e.cluster.Store(ctx, s.applies); err != nil {
			return err
		}
		e.view.Add(done.stored)
	}
	patches := s.after
	if s.run != nil {
		seen := s.run.annotation(e.state())
		if seen != done.stored.GetAnnotations()[seenClaimsAnnotation] {
			patches = append(slices.Clone(patches), patch{s.object, annotationPatch(map[string]any{seenClaimsAnnotation: seen})})
		}
	}
	for _, p := range patches {
		stored, err := e.patch(ctx, p)
		if err != nil {
			return err
		}
		if stored.GetUID() == done.stored.GetUID() {
			done.stored = stored
		}
	}
	return nil
}

func (e *executor) patch(ctx context.Context, p patch) (object, error) {
	stored, err := e.cluster.Merge(ctx, p.target, stateManager, p.content)
	if err == nil {
		e.view.Add(stored)
	}
	return stored, err
}

// verify fails unless a live workload still has the pod template that the step has given it. Others may add to that, as operators
// do, and may scale it.
func (e *executor) verify(ctx context.Context, s *step, live object) error {
	done := e.progress[s]
	switch {
	case live == nil:
		return errDeleted
	case !isStoppable(live):
		return nil
	case s.expectsPods && isScaledToZero(live):
		return errScaledToZero
	case s.live == s.object || reflect.DeepEqual(podTemplate(live), podTemplate(done.stored)): // a restart has no version of its own
		return nil
	case slices.ContainsFunc(live.GetManagedFields(), isAdoptable): // a rollback, which may only have added fields
		return errOtherVersion
	}
	reapplied, err := e.cluster.DryRun(ctx, s.object)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(podTemplate(reapplied), podTemplate(live)) {
		return errOtherVersion
	}
	done.stored = live
	return nil
}

func isAdoptable(entry metav1.ManagedFieldsEntry) bool {
	return slices.Contains(adoptedManagers, entry.Manager) && entry.Operation == metav1.ManagedFieldsOperationUpdate && entry.Subresource == ""
}

// verifyAll checks the workloads once more at the end, because later stages have begun before those of the earlier ones had proved to
// stay up. It waits again for any that has crashed or lost a pod since.
func (e *executor) verifyAll(ctx context.Context) error {
	for _, done := range e.progress {
		if !sleep.For(ctx, time.Until(done.steadyAt)) {
			return ctx.Err()
		}
	}
	live := e.state()
	var unready []*step
	for _, s := range e.plan.steps() {
		if !isStoppable(s.object) || s.action == stops {
			continue
		}
		present := live.get(s.object)
		if err := e.verify(ctx, s, present); err != nil {
			return fmt.Errorf("%s: %w", apply.Name(s.object), err)
		}
		isSettled := isPaused(s.object) || hasFinished(present) || isRejected(present) && e.acceptsOldVersion
		hasCrashed := live.workload(present).restartCount() > e.progress[s].restarts
		if isWorkload(present) && !isSettled && (hasCrashed || !rolledOut(present)) {
			unready = append(unready, s)
		}
	}
	return e.awaitWorkloads(ctx, unready, true)
}

// freeAddresses prunes, ahead of the others, the leftovers that hold a host or a port that the new version needs.
func (e *executor) freeAddresses(ctx context.Context) error {
	desired := objectsOf(e.plan.steps())
	holders := slices.DeleteFunc(e.plan.toPrune(), func(old object) bool {
		return !slices.ContainsFunc(desired, func(u object) bool { return overlap(hostsAndPorts(old), hostsAndPorts(u)) })
	})
	e.plan.leftovers = slices.DeleteFunc(e.plan.leftovers, func(l *step) bool { return slices.Contains(holders, l.live) })
	return e.pruneNow(ctx, holders)
}

func (e *executor) prune(ctx context.Context) error {
	if err := e.recheckLeftovers(e.state()); err != nil {
		return err
	}
	return e.pruneNow(ctx, e.plan.toPrune())
}

// recheckLeftovers keeps the leftovers that something has started to use since the plan was made. It does so only once, because
// the last pods of a pruned workload would later count as users.
func (e *executor) recheckLeftovers(live state) error {
	if e.hasRechecked {
		return nil
	}
	e.hasRechecked = true
	e.plan.keepCurrentRevisions(live)
	return e.plan.protectLeftovers(live, e.history)
}

func (e *executor) pruneNow(ctx context.Context, chosen []object) error {
	if err := e.deleteAll(ctx, chosen, metav1.DeletePropagationBackground); err != nil {
		return fmt.Errorf("the new version is running, but pruning has failed: %w", err)
	}
	for _, old := range chosen {
		e.say("%s is pruned", apply.Name(old))
	}
	return e.endAutoscaling(ctx, chosen)
}
