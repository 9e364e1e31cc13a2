package deploy

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
)

var (
	errOtherVersion = errors.New("someone else has changed its pods during the deploy, so it does not run the version in your files: deploy again")
	errScaledToZero = errors.New("someone else has scaled it to 0 during the deploy: deploy again")
)

func podTemplate(u object) map[string]any { return field[map[string]any](u, "spec.template") }

// verify fails unless a live workload still has the pod template that this deploy has applied. Others may add to that, as operators
// do, and may scale it.
func (r *run) verify(ctx context.Context, inFiles, live object) error {
	stored := r.stored[keyOf(inFiles)]
	switch {
	case stored == nil:
		return nil
	case isScaledToZero(live) && !isScaledToZero(stored):
		return errScaledToZero
	case reflect.DeepEqual(podTemplate(live), podTemplate(stored)):
		return nil
	case slices.ContainsFunc(live.GetManagedFields(), isAdoptable): // a rollback, which may only have added fields
		return errOtherVersion
	}
	reapplied, err := r.cluster.DryRun(ctx, inFiles)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(podTemplate(reapplied), podTemplate(live)) {
		return errOtherVersion
	}
	r.stored[keyOf(inFiles)] = live
	return nil
}

func isAdoptable(entry metav1.ManagedFieldsEntry) bool {
	return slices.Contains(adoptedManagers, entry.Manager) && entry.Operation == metav1.ManagedFieldsOperationUpdate && entry.Subresource == ""
}

// verifyAll checks the workloads once more at the end, because those of the first stages have not been watched for a while.
// It waits for any that has lost a pod since, and lets the proxies find the replacement.
func (r *run) verifyAll(ctx context.Context) error {
	if err := r.stopFinishedTasks(ctx); err != nil {
		return err
	}
	var unready []object
	for _, u := range r.objects() {
		if r.stored[keyOf(u)] == nil {
			continue
		}
		live, err := r.cluster.Get(ctx, u)
		switch {
		case err != nil:
		case live == nil:
			err = errors.New("it was deleted during the deploy")
		default:
			err = r.verify(ctx, u, live)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", apply.Name(u), err)
		}
		if isWorkload(u) && !isPaused(u) && !r.finished[keyOf(u)] && !rolledOut(live) {
			unready = append(unready, u)
		}
	}
	if err := r.awaitWorkloads(ctx, unready); err != nil {
		return err
	}
	return r.refreshProxies(ctx, r.objects())
}
