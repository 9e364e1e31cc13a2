package sleepwake

import (
	appsv1 "k8s.io/api/apps/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/sleeping"
)

const replicaSets = "replicasets.apps"

// isRejectionLifted reports whether someone has changed a guard's verdict, which is on a ReplicaSet instead of in the app's spec.
func isRejectionLifted(v fsm.View, app sleeping.App) bool {
	d, isDeployment := app.Value.(*appsv1.Deployment)
	if !isDeployment || !guard.HasRejected(d) {
		return false
	}
	for _, rs := range owners.Controlled[*appsv1.ReplicaSet](v, d) {
		if revisions.IsCurrent(rs, d) {
			return guard.StateOf(rs.Annotations) != guard.Rejected
		}
	}
	return false
}
