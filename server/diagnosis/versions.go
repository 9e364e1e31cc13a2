package diagnosis

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// appVersion is a template from which an app's next pods would be created.
type appVersion struct {
	// owner would control the pods.
	owner    fsm.Value
	template *corev1.PodTemplateSpec
	// isPrevious is set if the app's spec has a newer template.
	isPrevious bool
}

// nextVersions returns the versions of the pods that would replace an app's present ones. The template in the spec is not the
// only one, and may not be among them, while a rollout is paused, rejected or held back by a partition.
func nextVersions(v fsm.View, app *fsm.Object) []appVersion {
	latest := appVersion{owner: app.Value, template: apps.Template(app.Value)}
	switch workload := app.Value.(type) {
	case *appsv1.Deployment:
		if versions := deploymentVersions(workload, apps.Controlled(v, app)); len(versions) > 0 {
			return versions
		}
	case *appsv1.StatefulSet:
		heldBack, template := statefulset.HeldBack(v, workload)
		previous := appVersion{owner: workload, template: template, isPrevious: true}
		switch {
		case heldBack == 0:
		case heldBack == int(ptr.Deref(workload.Spec.Replicas, 1)):
			return []appVersion{previous}
		default:
			return []appVersion{latest, previous}
		}
	}
	return []appVersion{latest}
}

// deploymentVersions returns the ReplicaSets that want pods, except those that a running rollout is about to empty. It returns
// none if the controller has not seen the latest spec yet.
func deploymentVersions(d *appsv1.Deployment, children []*fsm.Object) (versions []appVersion) {
	if d.Status.ObservedGeneration < d.Generation {
		return nil
	}
	for _, child := range children {
		set, isSet := child.Value.(*appsv1.ReplicaSet)
		if !isSet || ptr.Deref(set.Spec.Replicas, 1) == 0 {
			continue
		}
		isPrevious := !revisions.IsCurrent(set, d)
		if !isPrevious || guard.HasRejected(d) || d.Spec.Paused {
			versions = append(versions, appVersion{owner: set, template: &set.Spec.Template, isPrevious: isPrevious})
		}
	}
	return versions
}

// firstPod returns the pod that a Deployment or a StatefulSet would create first from this version. A Deployment stands in for
// a ReplicaSet that does not exist yet.
func (a appVersion) firstPod() *corev1.Pod {
	if set, isSet := a.owner.(*appsv1.StatefulSet); isSet {
		return statefulset.FirstPod(set, a.template)
	}
	ref := *metav1.NewControllerRef(a.owner, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))
	return controllers.PodFromTemplate(a.template, ref, a.owner.GetNamespace(), controllers.GeneratedName(ref, 0, 0))
}
