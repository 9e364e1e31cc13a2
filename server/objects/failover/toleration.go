package failover

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// KubernetesSeconds is the default of Kubernetes' DefaultTolerationSeconds.
const KubernetesSeconds = 300

// OwnTolerationsAnnotation of a pod lists the keys of the tolerations that a user wrote and that equal Holt's default.
const OwnTolerationsAnnotation = "holt.dev/own-tolerations"

// HealthTaint reports whether a taint with the key stands for the node's Ready condition.
func HealthTaint(key string) bool {
	return key == corev1.TaintNodeUnreachable || key == corev1.TaintNodeNotReady
}

// IsDefault reports whether admission gave the pod the toleration, when its default was seconds.
func IsDefault(pod *corev1.Pod, t *corev1.Toleration, seconds int64) bool {
	return looksDefault(t, seconds) && !slices.Contains(ownKeys(pod), t.Key)
}

// MarkOwn records which of the user's tolerations look like the default. old is the stored pod, or nil for a new pod.
func MarkOwn(pod, old *corev1.Pod, seconds int64) {
	var keys []string
	for _, t := range pod.Spec.Tolerations {
		stored := func(o corev1.Toleration) bool { return o.Key == t.Key && IsDefault(old, &o, seconds) }
		if looksDefault(&t, seconds) && (old == nil || !slices.ContainsFunc(old.Spec.Tolerations, stored)) {
			keys = append(keys, t.Key)
		}
	}
	if len(keys) > 0 {
		slices.Sort(keys)
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, OwnTolerationsAnnotation, strings.Join(slices.Compact(keys), ","))
	}
}

func looksDefault(t *corev1.Toleration, seconds int64) bool {
	return HealthTaint(t.Key) && t.TolerationSeconds != nil && *t.TolerationSeconds == seconds
}

func ownKeys(pod *corev1.Pod) []string {
	return strings.Split(pod.Annotations[OwnTolerationsAnnotation], ",")
}
