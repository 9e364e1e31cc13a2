package owners

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// ReplicaSetOf returns the ReplicaSet that controls the pod, or nil.
func ReplicaSetOf(v fsm.View, pod *corev1.Pod) *appsv1.ReplicaSet {
	return controllerOf[*appsv1.ReplicaSet](v, pod, "replicasets.apps")
}

// DeploymentOfSet returns the Deployment that controls the ReplicaSet, or nil.
func DeploymentOfSet(v fsm.View, rs *appsv1.ReplicaSet) *appsv1.Deployment {
	return controllerOf[*appsv1.Deployment](v, rs, "deployments.apps")
}

// DeploymentOf returns the Deployment to which the pod belongs, or nil.
func DeploymentOf(v fsm.View, pod *corev1.Pod) *appsv1.Deployment {
	rs := ReplicaSetOf(v, pod)
	if rs == nil {
		return nil
	}
	return DeploymentOfSet(v, rs)
}

func controllerOf[T fsm.Value](v fsm.View, obj fsm.Value, resource string) (owner T) {
	ref := metav1.GetControllerOfNoCopy(obj)
	if ref == nil {
		return owner
	}
	o, exists := v.Get(fsm.Key{Resource: resource, Namespace: obj.GetNamespace(), Name: ref.Name})
	if exists && o.Value.GetUID() == ref.UID {
		owner, _ = o.Value.(T)
	}
	return owner
}

// Controlled returns the objects of a type that the owner controls.
func Controlled[T fsm.Value](v fsm.View, owner fsm.Value) []T {
	return controlledBy[T](v, owner.GetNamespace(), string(owner.GetUID()))
}

func controlledBy[T fsm.Value](v fsm.View, namespace, uid string) (all []T) {
	for o := range v.ByIndex("", kinds.ByOwner, uid) {
		value, isOfType := o.Value.(T)
		if !isOfType || o.Namespace != namespace {
			continue
		}
		if ref := metav1.GetControllerOfNoCopy(value); ref != nil && string(ref.UID) == uid {
			all = append(all, value)
		}
	}
	return all
}

// Pods returns the pods of a workload, including those that are terminating or have ended. For a Deployment, these are the pods
// of all its ReplicaSets.
func Pods(v fsm.View, workload fsm.Value) (pods []*corev1.Pod) {
	if _, isDeployment := workload.(*appsv1.Deployment); !isDeployment {
		return Controlled[*corev1.Pod](v, workload)
	}
	for _, rs := range Controlled[*appsv1.ReplicaSet](v, workload) {
		pods = append(pods, Controlled[*corev1.Pod](v, rs)...)
	}
	return pods
}

// PodsOfSameApp returns all pods of the workload to which the pod belongs, including the pod itself.
func PodsOfSameApp(v fsm.View, pod *corev1.Pod) []*corev1.Pod {
	if d := DeploymentOf(v, pod); d != nil {
		return Pods(v, d)
	}
	if ref := metav1.GetControllerOfNoCopy(pod); ref != nil {
		return controlledBy[*corev1.Pod](v, pod.Namespace, string(ref.UID))
	}
	return []*corev1.Pod{pod}
}
