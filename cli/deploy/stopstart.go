package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules"
)

// Stop stops the named services, or all of them, each before the services that it depends on. It returns once their pods are gone.
func (d *Deployed) Stop(ctx context.Context, services []string) error {
	live := d.state()
	p, err := d.planStop(live, services)
	if err != nil {
		return err
	}
	if err := d.confirmDiscard(ctx, p, live); err != nil {
		return err
	}
	return d.executeStages(ctx, p)
}

func (p project) planStop(live state, services []string) (*plan, error) {
	workloads, err := p.workloads(live, services)
	if err != nil {
		return nil, err
	}
	result := &plan{}
	var steps []*step
	for _, u := range workloads {
		s := &step{action: stops, object: u, live: u, replacesPods: true}
		switch {
		case deletesClaimsWhenScaled(u):
			return nil, fmt.Errorf("stopping %s would delete its PVCs, so nothing was stopped: set its whenScaled to Retain, or name the other services",
				apply.Name(u))
		case isDone(u):
			continue
		case !isStoppable(u):
			if !is(u, apply.Job) || statusCount(u, "active") > 0 {
				result.note("Warning: %s keeps running, because it could not be started again. To stop it, delete it.", apply.Name(u))
			}
			continue
		case !isStopped(u) && !isScaledToZero(u) && !field[bool](u, "spec.suspend"):
			s.before = skipPauses(live, u)
			s.after = []patch{{u, stopPatch(u)}}
		}
		steps = append(steps, s)
	}
	for _, u := range p.oneOffs(live) { // they may still be using the volumes
		if is(u, apply.Pod) && !podrules.HasEnded(typed[corev1.Pod](u.Object)) {
			result.note("Warning: a one-off command keeps running. To stop it, run: %s", p.command("delete", u))
		}
	}
	result.stages = groupBy(steps, stageOf)
	slices.Reverse(result.stages)
	return result, nil
}

// skipPauses tells the pods of a Compose service that no other pod takes over, so their clients need no time to move.
func skipPauses(live state, workload object) (all []patch) {
	for _, pod := range live.activePods(workload) {
		if isComposeService(workload) {
			all = append(all, patch{podObject(pod), annotationPatch(map[string]any{composepod.SkipPauseAnnotation: "true"})})
		}
	}
	return all
}

// Start starts the named services, or all of them, each after the services that it depends on. It runs no task again.
func (d *Deployed) Start(ctx context.Context, services []string) error {
	p, err := d.planStart(d.state(), services)
	if err != nil {
		return err
	}
	return d.executeStages(ctx, p)
}

func (p project) planStart(live state, services []string) (*plan, error) {
	workloads, err := p.workloads(live, services)
	if err != nil {
		return nil, err
	}
	var steps []*step
	for _, u := range workloads {
		if !isStoppable(u) || hasFinished(u) {
			continue
		}
		s := &step{action: leavesAlone, object: u, live: u}
		if isStopped(u) {
			s.action = starts
			s.after = []patch{{u, startPatch(u)}}
		}
		steps = append(steps, s)
	}
	if len(steps) == 0 {
		return nil, errors.New("there is nothing to start: to create the services or run a task, deploy the project")
	}
	evictBrokenPods(steps, live)
	result := &plan{stages: groupBy(steps, stageOf)}
	result.followBackends(p, live, nil)
	for _, u := range live.members(p.record) { // the others may need it
		if isStoppable(u) && isStopped(u) && !hasFinished(u) && !slices.Contains(workloads, u) {
			result.note("Note: %s is still stopped.", apply.Name(u))
		}
	}
	return result, nil
}

// groupBy groups steps by a number of their objects, in ascending order.
func groupBy(steps []*step, numberOf func(object) int) (groups [][]*step) {
	numbered := map[int][]*step{}
	for _, s := range steps {
		number := numberOf(s.object)
		numbered[number] = append(numbered[number], s)
	}
	for _, number := range slices.Sorted(maps.Keys(numbered)) {
		groups = append(groups, numbered[number])
	}
	return groups
}

// executeStages carries out a plan that needs no confirmation, and leaves the releases alone.
func (d *Deployed) executeStages(ctx context.Context, p *plan) error {
	e := d.newExecutor(p, "start the project again")
	e.acceptsOldVersion = true
	err := d.whileLocked(ctx, p, e.runStages, e.verifyAll)
	d.sayAll(p.notes)
	return err
}
