package failover

import (
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/jobutil"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// LeavesAtShutdown reports whether a pod should terminate when its node shuts down, instead of waiting for it to return. The pod is
// then known to have stopped, so it only matters that a replacement can start at once, and would lack none of its files.
func LeavesAtShutdown(v fsm.View, pod *corev1.Pod) bool {
	s := storageOf(&pod.Spec)
	if job := owners.JobOf(v, pod); job != nil {
		hasFilesOnNode := s.scratch || s.writesHostPath
		return !hasFilesOnNode || !outlastsReboot(v, job, pod.Spec.NodeName)
	}
	hasStandIn := podmove.IsMoving(pod)
	return !hasStandIn && IsReplaceable(v, pod) && !s.isOnlyScratch() && volumeutil.CanLeave(v, pod) == nil
}

// outlastsReboot reports whether a Job stays below its backoff limit if all its containers on a node restart. Kubernetes counts each
// of those restarts, whereas a pod that terminates counts only once.
func outlastsReboot(v fsm.View, job *batchv1.Job, node string) bool {
	pods := owners.Controlled[*corev1.Pod](v, job)
	restarts := int(jobutil.Restarts(pods))
	for _, pod := range pods {
		if pod.Spec.NodeName == node && podutil.Active(pod) {
			restarts += len(pod.Spec.InitContainers) + len(pod.Spec.Containers)
		}
	}
	return restarts < int(*job.Spec.BackoffLimit)
}
