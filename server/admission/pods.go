package admission

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/failover"
)

// DefaultTolerations returns the step that limits how long a new pod stays on a lost node, unless the pod has its own
// tolerations for that. A replica of one of Holt's controllers gets the given number of seconds, and other pods get at
// least 300. An update that omits these tolerations keeps the stored ones, whatever the default was when the pod was
// created.
func DefaultTolerations(seconds int64) Step {
	return func(_ context.Context, a *Attributes) error {
		pod, ok := a.Object.(*corev1.Pod)
		if !ok || a.Subresource != "" {
			return nil
		}
		if old, ok := a.Old.(*corev1.Pod); ok {
			keepDefaultTolerations(pod, old)
			failover.MarkOwn(pod, old, seconds)
			return nil
		}
		if !a.Mutated { // after a webhook the step runs again, and finds its own tolerations
			failover.MarkOwn(pod, nil, seconds)
		}
		for _, key := range []string{corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable} {
			if !tolerates(pod, key) {
				s := seconds
				if !failover.Replica(pod) {
					s = max(s, failover.KubernetesSeconds)
				}
				pod.Spec.Tolerations = append(pod.Spec.Tolerations, corev1.Toleration{
					Key: key, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: &s,
				})
			}
		}
		tolerateMemoryPressure(pod)
		return nil
	}
}

// keepDefaultTolerations restores the stored tolerations that have the form of a default, unless the pod has them.
func keepDefaultTolerations(pod, old *corev1.Pod) {
	for _, t := range old.Spec.Tolerations {
		lostNode := failover.HealthTaint(t.Key) && t.Effect == corev1.TaintEffectNoExecute
		pressure := t.Key == corev1.TaintNodeMemoryPressure && t.Effect == corev1.TaintEffectNoSchedule
		isDefault := (lostNode || pressure) && t.Operator == corev1.TolerationOpExists
		matches := func(own corev1.Toleration) bool { return own.MatchToleration(&t) }
		if isDefault && !slices.ContainsFunc(pod.Spec.Tolerations, matches) {
			pod.Spec.Tolerations = append(pod.Spec.Tolerations, *t.DeepCopy())
		}
	}
}

// tolerateMemoryPressure lets pods that are not BestEffort be scheduled on nodes under memory pressure, as Kubernetes'
// PodTolerationRestriction does. Such a node evicts other pods first.
func tolerateMemoryPressure(pod *corev1.Pod) {
	t := corev1.Toleration{Key: corev1.TaintNodeMemoryPressure, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}
	if podrules.ComputeQOS(&pod.Spec) != corev1.PodQOSBestEffort &&
		!slices.ContainsFunc(pod.Spec.Tolerations, func(own corev1.Toleration) bool { return covers(own, t) }) {
		pod.Spec.Tolerations = append(pod.Spec.Tolerations, t)
	}
}

// tolerates reports whether the pod has a toleration that covers the NoExecute taint key.
func tolerates(pod *corev1.Pod, key string) bool {
	for _, t := range pod.Spec.Tolerations {
		if (t.Key == key || t.Key == "") && (t.Effect == corev1.TaintEffectNoExecute || t.Effect == "") {
			return true
		}
	}
	return false
}
