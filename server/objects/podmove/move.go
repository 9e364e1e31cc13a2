package podmove

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

const (
	// OptOutAnnotation keeps the pods of a Deployment where they are if it has any value other than "true".
	OptOutAnnotation = "holt.dev/rebalance"
	// StartedAnnotation on a pod has the time at which its move started. A pod that outlives its move shows that the move failed.
	StartedAnnotation = "holt.dev/move-started"
	// ReplacesAnnotation on a replacement has the UID of the old pod.
	ReplacesAnnotation = "holt.dev/replaces"

	// Timeout is how long a move may take, from the creation of the replacement.
	Timeout = 10 * time.Minute
	// cleanupTime is how long package rebalance has to delete a replacement after Timeout, before the ReplicaSet deletes a pod.
	cleanupTime = time.Minute
)

// SettingKey identifies the ConfigMap whose existence turns rebalancing on. A new cluster has it, and an upgraded one does not.
var SettingKey = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: "holt-rebalance"}

// Setting returns the ConfigMap that turns rebalancing on.
func Setting() *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: SettingKey.Namespace, Name: SettingKey.Name}}
}

// Expiry returns the time from which a replacement counts as an ordinary replica, even if the old pod is still there.
func Expiry(replacement *corev1.Pod) time.Time {
	return replacement.CreationTimestamp.Add(Timeout + cleanupTime)
}

// Replaced returns the active pod that the replacement is meant to replace, or nil.
func Replaced(replacement *corev1.Pod, pods []*corev1.Pod) *corev1.Pod {
	uid := replacement.Annotations[ReplacesAnnotation]
	if uid == "" {
		return nil
	}
	for _, pod := range pods {
		if string(pod.UID) == uid && pod.UID != replacement.UID && podutil.Active(pod) {
			return pod
		}
	}
	return nil
}

// Split separates a workload's pods from the replacement that does not count as a replica yet, which is nil if no pod is moving.
// A replacement counts as soon as the workload needs it to reach the desired number. Split never leaves out more than one pod,
// because anyone who can edit a pod can set the annotation.
func Split(pods []*corev1.Pod, desired int32, now time.Time) (replicas []*corev1.Pod, replacement *corev1.Pod) {
	if !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return isRecentReplacement(pod, now) }) {
		return pods, nil
	}
	var active int32
	activeUIDs := map[string]bool{}
	for _, pod := range pods {
		if podutil.Active(pod) {
			active++
			activeUIDs[string(pod.UID)] = true
		}
	}
	if active <= desired {
		return pods, nil
	}
	for i, pod := range pods {
		oldUID := pod.Annotations[ReplacesAnnotation]
		if isRecentReplacement(pod, now) && activeUIDs[oldUID] && oldUID != string(pod.UID) {
			return slices.Concat(pods[:i], pods[i+1:]), pod
		}
	}
	return pods, nil
}

func isRecentReplacement(pod *corev1.Pod, now time.Time) bool {
	return pod.Annotations[ReplacesAnnotation] != "" && podutil.Active(pod) && now.Before(Expiry(pod))
}
