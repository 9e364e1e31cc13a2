package deploy

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/cli/apply"
)

var autoscalerKind = schema.GroupKind{Group: "autoscaling", Kind: "HorizontalPodAutoscaler"}

// endAutoscaling gives each Compose service whose autoscaler was pruned the replicas of its files. It would otherwise keep the size
// of its last surge forever. This follows the pruning, because the autoscaler could undo it until then.
func (e *executor) endAutoscaling(ctx context.Context, pruned []object) error {
	desired := byKey(objectsOf(e.plan.steps()))
	for _, old := range pruned {
		target := key{deploymentKind, old.GetNamespace(), serviceOf(old)}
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
