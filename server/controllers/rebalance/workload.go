package rebalance

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
)

// workload is a Deployment with one of its ReplicaSets.
type workload struct {
	deployment *appsv1.Deployment
	replicaSet *appsv1.ReplicaSet
	replicas   []*corev1.Pod
}

// onlyReplicaSet returns the ReplicaSet that has all of a Deployment's replicas. It returns nil while the Deployment is rolling
// out or scaling.
func onlyReplicaSet(v fsm.View, d *appsv1.Deployment) *appsv1.ReplicaSet {
	isGuarded := slices.ContainsFunc(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == guard.Condition })
	if isGuarded || d.Status.ObservedGeneration != d.Generation || d.Status.UpdatedReplicas != *d.Spec.Replicas {
		return nil
	}
	inUse := slices.DeleteFunc(owners.Controlled[*appsv1.ReplicaSet](v, d), func(rs *appsv1.ReplicaSet) bool {
		return *rs.Spec.Replicas == 0 && rs.Status.Replicas == 0
	})
	if len(inUse) != 1 || *inUse[0].Spec.Replicas != *d.Spec.Replicas || inUse[0].DeletionTimestamp != nil {
		return nil
	}
	return inUse[0]
}

// allowsMoves reports whether the Deployment's own settings let it be rebalanced.
func allowsMoves(d *appsv1.Deployment) bool {
	if value, ok := d.Annotations[OptOutAnnotation]; ok && value != "true" {
		return false
	}
	minReady := time.Duration(d.Spec.MinReadySeconds) * time.Second
	return d.DeletionTimestamp == nil && !d.Spec.Paused && minReady <= podmove.Timeout/2
}

// allAvailable reports whether the workload has exactly its desired replicas, and all of them are available.
func (w *workload) allAvailable(now time.Time) bool {
	isUnavailable := func(pod *corev1.Pod) bool { return !podutil.Available(pod, w.deployment.Spec.MinReadySeconds, now) }
	return len(w.replicas) == int(*w.deployment.Spec.Replicas) && !slices.ContainsFunc(w.replicas, isUnavailable)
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

// hasPodAddresses reports whether the Deployment is a Compose service whose name resolves to its pods instead of a stable address. A
// program that has looked the name up only once would lose a pod that moves.
func hasPodAddresses(v fsm.View, d *appsv1.Deployment) bool {
	spec := &d.Spec.Template.Spec
	hasOwnName := d.Labels[composepod.ServiceLabel] == d.Name && len(spec.Containers) == 1 && spec.Containers[0].Name == d.Name
	isFromCompose := hasOwnName && !ptr.Deref(spec.EnableServiceLinks, true)
	service, exists := v.Get(fsm.Key{Resource: "services", Namespace: d.Namespace, Name: d.Name})
	return isFromCompose && exists && service.Value.(*corev1.Service).Spec.ClusterIP == corev1.ClusterIPNone
}
