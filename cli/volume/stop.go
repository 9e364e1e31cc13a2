package volume

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules"
)

var statefulSets = appsv1.SchemeGroupVersion.WithResource("statefulsets")

// checkUnused fails if a pod uses the claim. It asks the API, so it also finds pods on a lost node, which no agent sees.
func (c Cluster) checkUnused(ctx context.Context, namespace, claim string) error {
	all, err := c.podsOf(ctx, namespace, claim)
	if err != nil {
		return err
	}
	for _, pod := range all {
		if !podrules.HasEnded(&pod) {
			return fmt.Errorf("pod %s on node %s is using claim %s; stop the pod first, %s", pod.Name, pod.Spec.NodeName, claim, c.howToStop(ctx, &pod))
		}
	}
	return nil
}

// howToStop returns advice that stops a pod without deleting any claim. It completes the words "stop the pod first,".
func (c Cluster) howToStop(ctx context.Context, pod *corev1.Pod) string {
	owner := metav1.GetControllerOf(pod)
	if owner != nil && owner.Kind == "Job" {
		return fmt.Sprintf("by suspending its CronJob if it has one, and then running: kubectl delete job/%s -n %s", owner.Name, pod.Namespace)
	}
	if owner == nil || owner.Kind != "StatefulSet" {
		return "for example with kubectl scale --replicas=0"
	}
	subject := fmt.Sprintf("statefulset/%s -n %s", owner.Name, pod.Namespace)
	scale := "kubectl scale " + subject + " --replicas=0"

	var set appsv1.StatefulSet
	err := c.API.Get(ctx, statefulSets, pod.Namespace, owner.Name, &set) // if it cannot be read, it may have any policy
	policy := set.Spec.PersistentVolumeClaimRetentionPolicy
	if err == nil && (policy == nil || policy.WhenScaled != appsv1.DeletePersistentVolumeClaimRetentionPolicyType) {
		return "for example with: " + scale
	}
	return "but keep its StatefulSet from deleting all of its PVCs when it is scaled down:\n" +
		"  kubectl patch " + subject + ` -p '{"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Retain"}}}'` + "\n  " + scale
}
