package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sleep"
)

// Stop stops the named services, or all of them, each before the services that it depends on. It returns once their pods are gone.
func (d Deployed) Stop(ctx context.Context, services []string) error {
	r := d.run
	return r.whileLocked(ctx, func(ctx context.Context) error {
		workloads, err := r.workloads(ctx, services)
		if err != nil {
			return err
		}
		if at := slices.IndexFunc(workloads, deletesClaimsWhenScaled); at >= 0 {
			return fmt.Errorf("stopping %s would delete its PVCs, so nothing was stopped: set its whenScaled to Retain, or name the other services",
				apply.Name(workloads[at]))
		}
		if err := r.confirmDiscard(ctx, withoutSuccessors(workloads)); err != nil {
			return err
		}
		for _, stage := range slices.Backward(byStage(workloads)) {
			if err := r.stopStage(ctx, stage); err != nil {
				return err
			}
		}
		return r.mentionOneOffs(ctx)
	})
}

// mentionOneOffs names the one-off commands that are running, because they may still be using the volumes.
func (r *run) mentionOneOffs(ctx context.Context) error {
	all, err := r.oneOffs(ctx)
	for _, live := range all {
		if is(live, podKind) && !podrules.HasEnded(typed[corev1.Pod](live.Object)) {
			r.say("Warning: a one-off command keeps running. To end it, run: %s", r.command("delete", live))
		}
	}
	return err
}

func (r *run) stopStage(ctx context.Context, stage []object) error {
	for _, live := range stage {
		needsPatch := isStoppable(live) && !isStopped(live) && !isScaledToZero(live) && !field[bool](live, "spec.suspend")
		if !needsPatch {
			continue
		}
		if err := r.patch(ctx, live, stopPatch(live)); err != nil {
			return err
		}
	}
	for _, live := range stage {
		switch {
		case is(live, cronJobKind):
			r.say("%s is suspended", apply.Name(live))
		case isStoppable(live):
			if err := r.awaitNoPods(ctx, live); err != nil {
				return err
			}
			r.say("%s is stopped", apply.Name(live))
		case !is(live, jobKind) || statusCount(live, "active") > 0:
			r.say("Warning: %s keeps running, because it could not be started again. To end it, delete it.", apply.Name(live))
		}
	}
	return nil
}

func selectorOf(live object) string {
	return metav1.FormatLabelSelector(typed[metav1.LabelSelector](field[map[string]any](live, "spec.selector")))
}

// remainingPod returns a pod of a stopped workload that has not exited yet, or nil.
func (r *run) remainingPod(ctx context.Context, live object) (object, error) {
	pods, err := r.cluster.List(ctx, podKind, selectorOf(live), live.GetNamespace())
	for _, u := range pods {
		owner := metav1.GetControllerOf(u)
		isOwn := owner != nil && owner.Kind != jobKind.Kind && strings.HasPrefix(owner.Name+"-", live.GetName()+"-")
		if isOwn && !podrules.HasEnded(typed[corev1.Pod](u.Object)) {
			return u, nil
		}
	}
	return nil, err
}

func (r *run) awaitNoPods(ctx context.Context, live object) error {
	began := time.Now()
	announced := false
	for {
		pod, err := r.remainingPod(ctx, live)
		if pod != nil && !announced && time.Since(began) >= quietWait {
			announced = true
			r.say("%s is waiting for %s to exit. To see why, run: %s", apply.Name(live), apply.Name(pod), r.command("why", pod))
		}
		switch {
		case pod == nil:
			return err
		case time.Since(began) > r.Timeout:
			return fmt.Errorf("%s has not stopped within the --timeout: run %s", apply.Name(live), r.command("why", pod))
		case !sleep.For(ctx, pollInterval):
			return ctx.Err()
		}
	}
}

// Start starts the named services, or all of them, each after the services that it depends on. It runs no task again.
func (d Deployed) Start(ctx context.Context, services []string) error {
	r := d.run
	r.onlyStarts = true
	return r.whileLocked(ctx, func(ctx context.Context) error {
		workloads, err := r.workloads(ctx, services)
		if err != nil {
			return err
		}
		workloads = slices.DeleteFunc(workloads, func(u object) bool { return !isStoppable(u) || hasFinished(u) })
		if len(workloads) == 0 {
			return errors.New("there is nothing to start: to create the services or run a task, deploy the project")
		}
		for _, stage := range byStage(workloads) {
			if err := r.startStage(ctx, stage); err != nil {
				return errors.Join(err, r.mentionStopped(ctx))
			}
		}
		return r.mentionStopped(ctx)
	})
}

// mentionStopped names the services that are still stopped, because those that have been started may need them.
func (r *run) mentionStopped(ctx context.Context) error {
	all, err := r.workloads(ctx, nil)
	for _, live := range all {
		if isStoppable(live) && isStopped(live) && !hasFinished(live) {
			r.say("Note: %s is still stopped.", apply.Name(live))
		}
	}
	return err
}

func (r *run) startStage(ctx context.Context, stage []object) error {
	for _, live := range stage {
		if !isStopped(live) {
			continue
		}
		if err := r.patch(ctx, live, startPatch(live)); err != nil {
			return err
		}
		if is(live, cronJobKind) {
			r.say("%s is resumed", apply.Name(live))
		}
	}
	if err := r.awaitWorkloads(ctx, stage); err != nil {
		return err
	}
	return r.refreshProxies(ctx, stage)
}
