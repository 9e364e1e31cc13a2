package failover

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/owners"
)

// IsReplaceable reports whether a pod on another node could take the pod's place.
func IsReplaceable(v fsm.View, pod *corev1.Pod) bool {
	return !storageOf(&pod.Spec).writesHostPath && Movable(v, pod)
}

// MayOverlap reports whether a pod of the Deployment may start while its predecessor is still running.
func MayOverlap(d *appsv1.Deployment, spec *corev1.PodSpec) bool {
	s := storageOf(spec)
	if s.shared || s.writesHostPath || d.Spec.Strategy.Type != appsv1.RollingUpdateDeploymentStrategyType || d.Spec.Strategy.RollingUpdate == nil {
		return false
	}
	surge, err := intstr.GetScaledValueFromIntOrPercent(d.Spec.Strategy.RollingUpdate.MaxSurge, int(*d.Spec.Replicas), true)
	return err == nil && surge > 0
}

// MayHaveStandIn reports whether the pod's replacement may start on another node while the pod stays. See package podmove.
func MayHaveStandIn(v fsm.View, pod *corev1.Pod) bool {
	d := owners.DeploymentOf(v, pod)
	return d != nil && features.Known(v, features.StandIns) && MayOverlap(d, &pod.Spec) && Movable(v, pod)
}

// doNotEvict has the annotations with which people protect pods from the cluster autoscaler and from Karpenter.
var doNotEvict = map[string]string{
	"cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
	"karpenter.sh/do-not-disrupt":                    "true",
	"karpenter.sh/do-not-evict":                      "true",
}

// preferNoEviction protects a pod from the descheduler, whatever its value is.
const preferNoEviction = "descheduler.alpha.kubernetes.io/prefer-no-eviction"

// MovesUnnoticed reports whether a stand-in would have all that the pod has on its node, and nobody has asked for the pod to stay.
func MovesUnnoticed(v fsm.View, pod *corev1.Pod) bool {
	if composepod.MayFinish(pod.Annotations) { // the stand-in of a task would begin its work again
		return false
	}
	return storageOf(&pod.Spec) == storage{} && !usesItsNode(&pod.Spec) && !isMarkedToStay(pod) && MayHaveStandIn(v, pod)
}

func usesItsNode(spec *corev1.PodSpec) bool {
	if spec.HostNetwork || len(spec.ResourceClaims) > 0 || len(spec.EphemeralContainers) > 0 {
		return true
	}
	hasHostPort := func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort != 0 })
	}
	return slices.ContainsFunc(spec.InitContainers, hasHostPort) || slices.ContainsFunc(spec.Containers, hasHostPort)
}

func isMarkedToStay(pod *corev1.Pod) bool {
	for name, value := range doNotEvict {
		if pod.Annotations[name] == value {
			return true
		}
	}
	_, isProtected := pod.Annotations[preferNoEviction]
	return isProtected
}
