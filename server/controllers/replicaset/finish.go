package replicaset

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/podmove"
)

// featureInterval is how often a finished pod checks whether the upgrade of the servers is over.
const featureInterval = 5 * time.Second

// recordFinished notes the finished pods in the ReplicaSet, and then gives them the phase Succeeded, which makes their agents release
// all but their logs. In the other order, a failure between the two writes would replace the pods.
//
// A pod that is being deleted does not count, because it has been replaced or its Deployment is about to run it again.
func (r *replicas) recordFinished(claimed []*fsm.Object) {
	rs, isReplicaSet := r.stored.(*appsv1.ReplicaSet)
	if !isReplicaSet {
		return
	}
	recorded := composepod.FinishedReplicas(rs)
	var added []string
	for _, o := range claimed {
		pod := o.Value.(*corev1.Pod)
		id := string(podmove.SlotID(pod))
		isRecorded := slices.Contains(recorded, id)
		switch {
		case pod.DeletionTimestamp != nil:
		case !composepod.PodHasFinished(pod):
			if isRecorded && !podrules.HasEnded(pod) { // the other pod of a move has done the work
				r.plan.Delete("pods", pod)
				r.plan.Report(r.resource, rs, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted pod: "+pod.Name)
			}
		case !isRecorded:
			added = append(added, id)
		case !podrules.HasEnded(pod):
			succeeded := pod.DeepCopy()
			succeeded.Status.Phase = corev1.PodSucceeded
			r.plan.UpdateStatus("pods", succeeded)
			r.plan.Report(r.resource, rs, corev1.EventTypeNormal, "Finished", "Pod "+pod.Name+" has exited with 0, and is not replaced")
		}
	}
	if len(added) == 0 {
		return
	}
	if !features.Known(r.view, features.ComposeRules) {
		r.plan.At(r.now.Add(featureInterval))
		return
	}
	all := slices.Concat(recorded, added)
	slices.Sort(all)
	next := rs.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, composepod.FinishedReplicasAnnotation, strings.Join(slices.Compact(all), ","))
	r.plan.Update(r.resource, next)
}
