package rebalance

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/podmove"
)

// workload is a Deployment with one of its ReplicaSets.
type workload struct {
	deployment *appsv1.Deployment
	replicaSet *appsv1.ReplicaSet
	// pods are the ReplicaSet's pods that have not ended, including terminating ones.
	pods []*corev1.Pod
}

// get returns an object of the view, or nil. The caller must not modify it.
func get[T fsm.Value](v fsm.View, key fsm.Key) (value T) {
	if o, ok := v.Get(key); ok {
		value, _ = o.Value.(T)
	}
	return value
}

// controllerOf returns the object's controller if it is of the given resource, and nil otherwise.
func controllerOf[T fsm.Value](v fsm.View, obj fsm.Value, resource string) (owner T) {
	ref := metav1.GetControllerOfNoCopy(obj)
	if ref == nil {
		return owner
	}
	if o, ok := v.Get(fsm.Key{Resource: resource, Namespace: obj.GetNamespace(), Name: ref.Name}); ok && o.Value.GetUID() == ref.UID {
		owner, _ = o.Value.(T)
	}
	return owner
}

// owned returns the objects of a type that the owner controls.
func owned[T fsm.Value](v fsm.View, owner fsm.Value) (all []T) {
	for o := range v.ByIndex("", kinds.ByOwner, string(owner.GetUID())) {
		if value, ok := o.Value.(T); ok && o.Namespace == owner.GetNamespace() && metav1.IsControlledBy(value, owner) {
			all = append(all, value)
		}
	}
	return all
}

func podsOf(v fsm.View, rs *appsv1.ReplicaSet) []*corev1.Pod {
	return slices.DeleteFunc(owned[*corev1.Pod](v, rs), podrules.HasEnded)
}

// onlyReplicaSet returns the ReplicaSet that has all of a Deployment's replicas. It returns nil while the Deployment is rolling
// out or scaling.
func onlyReplicaSet(v fsm.View, d *appsv1.Deployment) *appsv1.ReplicaSet {
	isGuarded := slices.ContainsFunc(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == guard.Condition })
	if isGuarded || d.Status.ObservedGeneration != d.Generation || d.Status.UpdatedReplicas != *d.Spec.Replicas {
		return nil
	}
	inUse := slices.DeleteFunc(owned[*appsv1.ReplicaSet](v, d), func(rs *appsv1.ReplicaSet) bool {
		return *rs.Spec.Replicas == 0 && rs.Status.Replicas == 0
	})
	if len(inUse) != 1 || *inUse[0].Spec.Replicas != *d.Spec.Replicas || inUse[0].DeletionTimestamp != nil {
		return nil
	}
	return inUse[0]
}

// allowsMoves reports whether the Deployment's own settings let an extra pod start and replace an old one.
func allowsMoves(d *appsv1.Deployment) bool {
	if value, ok := d.Annotations[podmove.OptOutAnnotation]; ok && value != "true" {
		return false
	}
	rolling := d.Spec.Strategy.RollingUpdate
	if d.DeletionTimestamp != nil || d.Spec.Paused || d.Spec.Strategy.Type != appsv1.RollingUpdateDeploymentStrategyType || rolling == nil {
		return false
	}
	minReady := time.Duration(d.Spec.MinReadySeconds) * time.Second
	if minReady > podmove.Timeout/2 || d.Spec.Template.Spec.NodeName != "" {
		return false
	}
	surge, err := intstr.GetScaledValueFromIntOrPercent(rolling.MaxSurge, int(*d.Spec.Replicas), true)
	return err == nil && surge > 0
}

// isMovable reports whether a pod has nothing on its node that a replacement would lack. It takes the pod instead of its
// template, because a webhook may have added a volume.
func isMovable(pod *corev1.Pod) bool {
	spec := &pod.Spec
	if spec.HostNetwork || len(spec.ResourceClaims) > 0 || len(spec.EphemeralContainers) > 0 {
		return false
	}
	for i := range spec.Volumes {
		v := &spec.Volumes[i]
		isSameOnAllNodes := v.ConfigMap != nil || v.Secret != nil || v.Projected != nil || v.DownwardAPI != nil || v.Image != nil
		if !isSameOnAllNodes {
			return false
		}
	}
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		if slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort != 0 }) {
			return false
		}
	}
	return true
}

// allAvailable reports whether the pods are exactly the desired replicas, and all of them are available.
func (w *workload) allAvailable(pods []*corev1.Pod, now time.Time) bool {
	isUnavailable := func(pod *corev1.Pod) bool {
		return !podutil.Active(pod) || !podutil.Available(pod, w.deployment.Spec.MinReadySeconds, now)
	}
	return len(pods) == int(*w.deployment.Spec.Replicas) && !slices.ContainsFunc(pods, isUnavailable)
}

func countByNode(pods []*corev1.Pod) map[string]int {
	counts := map[string]int{}
	for _, pod := range pods {
		counts[pod.Spec.NodeName]++
	}
	return counts
}

// evensOut reports whether moving one replica between nodes with these numbers of replicas spreads them better.
func evensOut(source, target int) bool { return source-target >= 2 }

// isAutoscaling reports whether an autoscaler wants another number of replicas than the Deployment has.
func isAutoscaling(v fsm.View, d *appsv1.Deployment) bool {
	for o := range v.List("horizontalpodautoscalers.autoscaling", d.Namespace) {
		hpa := o.Value.(*autoscalingv2.HorizontalPodAutoscaler)
		target := hpa.Spec.ScaleTargetRef
		desired := hpa.Status.DesiredReplicas // 0 until the autoscaler has read its metrics
		if target.Kind == "Deployment" && target.Name == d.Name && desired != 0 && desired != *d.Spec.Replicas {
			return true
		}
	}
	return false
}

// isProxyBackend reports whether a proxy of a Compose project may have looked up the addresses of the Deployment's pods only once.
func isProxyBackend(v fsm.View, d *appsv1.Deployment) bool {
	if predatesBackendLists(d) {
		return true
	}
	for _, resource := range []string{deployments, "statefulsets.apps", "daemonsets.apps"} {
		for o := range v.List(resource, d.Namespace) {
			list := o.Value.GetAnnotations()[composepod.BackendsAnnotation]
			if list != "" && slices.Contains(strings.Split(list, ","), d.Name) {
				return true
			}
		}
	}
	return false
}

// predatesBackendLists recognizes a Compose service that v0.3.0 has deployed. The proxies of its project do not list their backends.
func predatesBackendLists(d *appsv1.Deployment) bool {
	spec := &d.Spec.Template.Spec
	hasOwnName := d.Labels[composepod.ServiceLabel] == d.Name && len(spec.Containers) == 1 && spec.Containers[0].Name == d.Name
	return hasOwnName && !ptr.Deref(spec.EnableServiceLinks, true) && d.Annotations[composepod.StageAnnotation] == ""
}
