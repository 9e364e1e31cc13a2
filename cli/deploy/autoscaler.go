package deploy

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
)

var autoscalerKind = schema.GroupKind{Group: "autoscaling", Kind: "HorizontalPodAutoscaler"}

// autoscaled returns the keys of the workloads that have an autoscaler in the version.
func (v *version) autoscaled() sets.Set[key] {
	objects := v.objects()
	if v.rollback != nil { // it may restore only a part of the release
		objects = v.rollback.objects()
	}
	targets := sets.New[key]()
	for _, u := range objects {
		if is(u, autoscalerKind) {
			kind := schema.GroupKind{Group: apply.Deployment.Group, Kind: field[string](u, "spec.scaleTargetRef.kind")}
			targets.Insert(key{kind, u.GetNamespace(), field[string](u, "spec.scaleTargetRef.name")})
		}
	}
	return targets
}

// keepReplicas goes on applying the replicas that an earlier deploy has set, until the workload's autoscaler has changed them and
// so has taken the field over. Leaving them out before that would reset them to 1.
func (s *step) keepReplicas() {
	if s.live == nil || s.applies == nil || hasReplicas(s.applies) || isScaledToZero(s.live) {
		return
	}
	isOurs := func(entry metav1.ManagedFieldsEntry) bool {
		return (entry.Manager == manager || isAdoptable(entry)) && ownsField(entry, "replicas")
	}
	if slices.ContainsFunc(s.live.GetManagedFields(), isOurs) {
		s.applies = withReplicas(s.applies, field[int64](s.live, "spec.replicas"))
	}
}

// endAutoscaling gives each Compose service whose autoscaler was pruned the replicas of its files. It would otherwise keep the size
// of its last surge forever. This follows the pruning, because the autoscaler could undo it until then.
func (e *executor) endAutoscaling(ctx context.Context, pruned []object) error {
	desired := byKey(objectsOf(e.plan.steps()))
	for _, old := range pruned {
		target := key{apply.Deployment, old.GetNamespace(), serviceOf(old)}
		live := e.state().objects[target]
		if !is(old, autoscalerKind) || desired[target] == nil || live == nil || isScaledToZero(live) {
			continue
		}
		replicas := int64(1)
		if hasReplicas(desired[target]) {
			replicas = field[int64](desired[target], "spec.replicas")
		}
		if replicas == field[int64](live, "spec.replicas") {
			continue
		}
		if _, err := e.patch(ctx, patch{live, map[string]any{"spec": map[string]any{"replicas": replicas}}}); err != nil {
			return fmt.Errorf("the new version is running, but scaling %s to %d has failed: %w", apply.Name(live), replicas, err)
		}
		e.say("%s is scaled to %d, because it no longer has an autoscaler", apply.Name(live), replicas)
	}
	return nil
}
