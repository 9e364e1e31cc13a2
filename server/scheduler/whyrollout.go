package scheduler

import (
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/owners"
)

// conflicts describes the filters by which a Deployment's old pods can keep its new pods from every node.
var conflicts = map[string]string{
	"NodePorts":               "they use the same hostPort",
	"VolumeRestrictions":      "they use the same ReadWriteOncePod PVC",
	"InterPodAntiAffinity":    "of their anti-affinity",
	"ExistingPodAntiAffinity": "of their anti-affinity",
}

// RolloutHelp returns the next step for an unscheduled pod that is blocked only by the old pods of its own Deployment, and the
// node that it could use without them. For other pods, it returns empty strings. It takes time in proportion to the cluster
// only for the pod of a rolling update that may not stop an old pod first.
func RolloutHelp(v fsm.View, pod *corev1.Pod) (node, help string) {
	deployment := owners.DeploymentOf(v, pod)
	if deployment == nil || deployment.Status.UpdatedReplicas == deployment.Status.Replicas || !keepsOldPods(deployment) {
		return "", ""
	}
	cache := load(v, blockingLimits)
	blocked := map[int]string{} // the conflict on each node that has no other problem
	checks := cache.explainChecks(pod)
	for _, slot := range cache.order {
		first := refusal(checks, slot)
		if first == nil {
			return "", ""
		}
		if conflict, ok := conflicts[first.name]; ok {
			blocked[slot] = conflict
		}
	}
	for _, p := range cache.pods {
		if isOldPod(v, p.pod, pod, deployment) {
			cache.remove(p)
		}
	}
	checks = cache.explainChecks(pod)
	freed := slices.IndexFunc(cache.order, func(slot int) bool { return blocked[slot] != "" && refusal(checks, slot) == nil })
	if freed < 0 {
		return "", ""
	}
	slot := cache.order[freed]
	help = fmt.Sprintf("The new pod cannot run beside the old pods of the Deployment %s because %s, and the rolling update may not stop "+
		"an old pod first. Set maxUnavailable: 1 in the Deployment's spec.strategy.rollingUpdate.", deployment.Name, blocked[slot])
	if *deployment.Spec.Replicas == 1 {
		help += " With one replica, the app is then down until the new pod is ready."
	}
	return cache.slots[slot].obj.Name, help
}

// keepsOldPods reports whether the Deployment's rolling update stops an old pod only after a new one has become available.
func keepsOldPods(d *appsv1.Deployment) bool {
	update := d.Spec.Strategy.RollingUpdate
	if update == nil || d.Spec.Replicas == nil {
		return false
	}
	// The API has validated both values. If both are 0, the Deployment's controller lets one pod be unavailable.
	unavailable, _ := intstr.GetScaledValueFromIntOrPercent(update.MaxUnavailable, int(*d.Spec.Replicas), false)
	surge, _ := intstr.GetScaledValueFromIntOrPercent(update.MaxSurge, int(*d.Spec.Replicas), true)
	return unavailable == 0 && surge > 0
}

// isOldPod reports whether other belongs to another ReplicaSet of the pod's Deployment, and is not stopping already.
func isOldPod(v fsm.View, other, pod *corev1.Pod, deployment *appsv1.Deployment) bool {
	if other.Namespace != pod.Namespace || other.DeletionTimestamp != nil {
		return false
	}
	owner := owners.DeploymentOf(v, other)
	return owner != nil && owner.UID == deployment.UID && metav1.GetControllerOfNoCopy(other).UID != metav1.GetControllerOfNoCopy(pod).UID
}
