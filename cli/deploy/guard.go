package deploy

import (
	"context"
	"reflect"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

// guardState returns the state of the current revision's trial, if a guard holds the workload's rollout back.
func (w workload) guardState() guard.State {
	if len(w.revisions) < 2 || !guard.IsRequested(w.live.GetAnnotations()) {
		return ""
	}
	return guard.StateOf(w.revisions[0].GetAnnotations())
}

// rejected fails a workload whose guard has rejected it. It waits for the Deployment's status, on which the diagnosis relies.
func (r *run) rejected(ctx context.Context, w workload) (o observation) {
	if r.onlyStarts {
		o.ready = isAsleep(w.live) || statusCount(w.live, "availableReplicas") >= field[int64](w.live, "spec.replicas")
		o.state = "is ready with its old version, because its guard has rejected the new one"
		return o
	}
	if conditionStatus(w.live, string(guard.Condition)) != "False" {
		return o
	}
	o, _ = r.diagnose(ctx, w.live)
	o.failed = true
	o.faulty = true
	return o
}

// retryIfRejected gives a rejected version another trial, because the user is deploying it again and may have fixed the cause.
func (r *run) retryIfRejected(ctx context.Context, stored object) error {
	before := r.live[keyOf(stored)]
	if before == nil || conditionStatus(before, string(guard.Condition)) != "False" || !reflect.DeepEqual(podTemplate(before), podTemplate(stored)) {
		return nil
	}
	w, err := r.readWorkload(ctx, before)
	if err != nil || w.guardState() != guard.Rejected {
		return err
	}
	r.say("%s was rejected before, and gets another try.", apply.Name(stored))
	return r.patch(ctx, w.revisions[0], annotationPatch(map[string]any{guard.StateAnnotation: guard.Trying}))
}
