package overview

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// checkWorkloads reports each workload once, with its first cause, and each pod that belongs to no workload.
func checkWorkloads(r *Result, in Input) {
	for o := range objects(in.View, "pods") {
		pod := o.Value.(*corev1.Pod)
		if !podrules.HasEnded(pod) {
			r.Pods.Add(podutil.Ready(pod))
		}
		ref := metav1.GetControllerOfNoCopy(pod)
		inWorkload := ref != nil && (ref.APIVersion == "apps/v1" || ref.APIVersion == "batch/v1" || ref.Kind == "ReplicationController")
		if !inWorkload {
			r.examine(in, o, false)
		}
	}
	for _, resource := range []string{"deployments.apps", "statefulsets.apps", "daemonsets.apps", "replicasets.apps", "replicationcontrollers"} {
		for o := range objects(in.View, resource) {
			if controllerOfKind(o.Value, "Deployment") == nil {
				r.Workloads.Add(r.examine(in, o, true))
			}
		}
	}
	for o := range objects(in.View, "jobs.batch") {
		if job := o.Value.(*batchv1.Job); job.Status.CompletionTime == nil && !superseded(in.View, job) {
			r.Workloads.Add(r.examine(in, o, false))
		}
	}
	for o := range objects(in.View, "cronjobs.batch") { // a CronJob counts only while it cannot create its Job
		if !r.examine(in, o, false) {
			r.Workloads.Add(false)
		}
	}
}

func controllerOfKind(obj metav1.Object, kind string) *metav1.OwnerReference {
	if ref := metav1.GetControllerOfNoCopy(obj); ref != nil && ref.Kind == kind {
		return ref
	}
	return nil
}

// superseded reports whether the Job has failed, and its CronJob has had a later success. A CronJob keeps its last failed Job.
func superseded(v fsm.View, job *batchv1.Job) bool {
	ref := controllerOfKind(job, "CronJob")
	if ref == nil || !slices.ContainsFunc(job.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == batchv1.JobFailed }) {
		return false
	}
	cron := get[*batchv1.CronJob](v, "cronjobs.batch", job.Namespace, ref.Name)
	return cron != nil && job.CreationTimestamp.Before(cron.Status.LastSuccessfulTime)
}
