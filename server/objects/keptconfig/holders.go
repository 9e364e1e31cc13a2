package keptconfig

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/owners"
)

// MayKeep reports whether an object may get a copy when it is deleted. A service account's token may not, because deleting its
// Secret revokes it.
func MayKeep(v fsm.View, o *fsm.Object) bool {
	secret, isSecret := o.Value.(*corev1.Secret)
	isToken := isSecret && secret.Type == corev1.SecretTypeServiceAccountToken
	return mayCopy(o.Key) && !isToken && features.Known(v, features.Verdicts)
}

// Users returns those of the Dependents that have a guard.
func Users(v fsm.View, key fsm.Key) []*appsv1.Deployment {
	return slices.DeleteFunc(Dependents(v, key), func(d *appsv1.Deployment) bool { return !guard.Applies(d) })
}

// Dependents returns the Deployments that may start a pod of a proven version which names the ConfigMap or Secret.
func Dependents(v fsm.View, key fsm.Key) (users []*appsv1.Deployment) {
	namespace, exists := v.Get(fsm.Key{Resource: "namespaces", Name: key.Namespace})
	if !exists || namespace.Value.GetDeletionTimestamp() != nil {
		return nil
	}
	for o := range v.List("deployments.apps", key.Namespace) {
		d := o.Value.(*appsv1.Deployment)
		if d.DeletionTimestamp == nil && IsNamedBy(provenSetsInUse(v, d), key) {
			users = append(users, d)
		}
	}
	return users
}

// Holders returns the Users whose template no longer names the object. It does not depend on whether their controller has seen
// that template yet.
func Holders(v fsm.View, key fsm.Key) []*appsv1.Deployment {
	return slices.DeleteFunc(Users(v, key), func(d *appsv1.Deployment) bool { return names(&d.Spec.Template, key) })
}

// provenSetsInUse returns the proven ReplicaSets that have replicas. While the guard holds the rollout back, the newest proven one
// counts even without any, because it gets them when the Deployment is scaled up.
func provenSetsInUse(v fsm.View, d *appsv1.Deployment) []*appsv1.ReplicaSet {
	proven := slices.DeleteFunc(owners.Controlled[*appsv1.ReplicaSet](v, d), func(rs *appsv1.ReplicaSet) bool {
		return guard.StateOf(rs.Annotations).IsUnproven()
	})
	var newest int64
	for _, rs := range proven {
		newest = max(newest, revisions.Of(rs))
	}
	isHeldBack := slices.ContainsFunc(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == guard.Condition })
	return slices.DeleteFunc(proven, func(rs *appsv1.ReplicaSet) bool {
		isKept := isHeldBack && revisions.Of(rs) == newest
		return *rs.Spec.Replicas == 0 && !isKept
	})
}

// IsNamedBy reports whether the pods of one of the ReplicaSets need the ConfigMap or Secret.
func IsNamedBy(sets []*appsv1.ReplicaSet, key fsm.Key) bool {
	return slices.ContainsFunc(sets, func(rs *appsv1.ReplicaSet) bool { return names(&rs.Spec.Template, key) })
}

func names(template *corev1.PodTemplateSpec, key fsm.Key) bool {
	return slices.Contains(podrules.References(&corev1.Pod{Spec: template.Spec}, key.Resource), key.Name)
}
