package sleepwake

import (
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/sleeping"
)

const replicaSets = "replicasets.apps"

// isRejectionLifted reports whether someone has changed a guard's verdict, which is on a ReplicaSet instead of in the app's spec.
func isRejectionLifted(v fsm.View, app sleeping.App) bool {
	d, isDeployment := app.Value.(*appsv1.Deployment)
	if !isDeployment || !guard.HasRejected(d) {
		return false
	}
	for _, rs := range replicaSetsOf(v, app) {
		if revisions.IsCurrent(rs, d) {
			return guard.StateOf(rs.Annotations) != guard.Rejected
		}
	}
	return false
}

func replicaSetsOf(v fsm.View, app sleeping.App) (all []*appsv1.ReplicaSet) {
	for o := range v.ByIndex("", kinds.ByOwner, string(app.Value.GetUID())) {
		if o.Resource == replicaSets && o.Namespace == app.Namespace && metav1.IsControlledBy(o.Value, app.Value) {
			all = append(all, o.Value.(*appsv1.ReplicaSet))
		}
	}
	return all
}
