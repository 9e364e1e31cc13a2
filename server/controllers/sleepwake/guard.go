package sleepwake

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/guard"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/sleeping"
)

const (
	replicaSets        = "replicasets.apps"
	revisionAnnotation = "deployment.kubernetes.io/revision"
)

// isRejected reports whether a guard keeps the Deployment at its old version. That is a lasting state, so the Deployment may sleep.
func isRejected(d *appsv1.Deployment) bool {
	return slices.ContainsFunc(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool {
		return c.Type == guard.Condition && c.Reason == string(guard.Rejected)
	})
}

// isRejectionLifted reports whether someone has changed a guard's verdict, which is on a ReplicaSet instead of in the app's spec.
func isRejectionLifted(v fsm.View, app sleeping.App) bool {
	d, isDeployment := app.Value.(*appsv1.Deployment)
	if !isDeployment || !isRejected(d) {
		return false
	}
	for _, rs := range replicaSetsOf(v, app) {
		if rs.Annotations[revisionAnnotation] == d.Annotations[revisionAnnotation] {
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
