package totalloss

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/jobutil"
)

// amendPods removes the pods that a controller replaces, and has the others scheduled again. If the pods stayed, the garbage
// collector would mark them as failed, which counts against a Job's backoff limit and is the end of a bare pod.
func (a *amendment) amendPods() {
	for o := range a.view.List(pods, "") {
		pod := o.Value.(*corev1.Pod)
		isMirror := metav1.HasAnnotation(pod.ObjectMeta, corev1.MirrorPodAnnotationKey)
		switch {
		case podrules.HasEnded(pod) && slices.Contains(pod.Finalizers, batchv1.JobTrackingFinalizer):
			// The pod stays until its Job has counted the result.
		case podrules.HasEnded(pod), pod.DeletionTimestamp != nil, isMirror, metav1.GetControllerOfNoCopy(pod) != nil:
			a.remove(o.Key)
		default:
			a.changed[o.Key] = unscheduled(pod)
		}
	}
}

// unscheduled returns the pod as it was before it had a node.
func unscheduled(old *corev1.Pod) *corev1.Pod {
	pod := old.DeepCopy()
	pod.Spec.NodeName = ""
	pod.Spec.EphemeralContainers = nil // a debugging session must not run again
	pod.Status = corev1.PodStatus{
		Phase:                 corev1.PodPending,
		QOSClass:              pod.Status.QOSClass,
		ResourceClaimStatuses: pod.Status.ResourceClaimStatuses,
	}
	return pod
}

// restartJobDeadlines keeps the outage from counting against the deadline of a running Job, as a suspension would. The
// controller sets the start time again.
func (a *amendment) restartJobDeadlines() {
	endings := []batchv1.JobConditionType{batchv1.JobComplete, batchv1.JobFailed, batchv1.JobSuccessCriteriaMet, batchv1.JobFailureTarget}
	for o := range a.view.List(jobs, "") {
		job := o.Value.(*batchv1.Job)
		isEnding := slices.ContainsFunc(endings, func(ending batchv1.JobConditionType) bool { return jobutil.Is(&job.Status, ending) })
		if job.Spec.ActiveDeadlineSeconds == nil || job.Status.StartTime == nil || isEnding {
			continue
		}
		job = job.DeepCopy()
		job.Status.StartTime = nil
		a.changed[o.Key] = job
	}
}
