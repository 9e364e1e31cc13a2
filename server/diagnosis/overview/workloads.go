package overview

import (
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// workloadResources are the resources of apps, apart from pods.
var workloadResources = []string{"deployments.apps", "statefulsets.apps", "daemonsets.apps", "replicasets.apps", "replicationcontrollers",
	"jobs.batch", "cronjobs.batch"}

// checkWorkloads reports each app once, with its first cause. A pod that belongs to no workload is an app too.
func checkWorkloads(r *Result, in Input) {
	for o := range in.objects("pods") {
		pod := o.Value.(*corev1.Pod)
		if !podrules.HasEnded(pod) {
			r.Pods.Add(podutil.Ready(pod))
		}
		if apps.Is(o) {
			r.examine(in, o)
		}
	}
	for _, resource := range workloadResources {
		for o := range in.objects(resource) {
			job, isJob := o.Value.(*batchv1.Job)
			isComplete := isJob && job.Status.CompletionTime != nil
			// An app keeps its sleep status for a while after it is scaled to zero or deleted.
			isAsleep := appsleep.IsAsleep(o.Value) && apps.StatusOf(in.View, o, in.Now).Health == apps.Asleep
			if isAsleep {
				r.Asleep++
			}
			if d, isDeployment := o.Value.(*appsv1.Deployment); isDeployment && composepod.HasFinished(d) {
				r.Finished++
			}
			if apps.Is(o) && !isComplete {
				isHealthy := r.examine(in, o)
				cannotWake := isAsleep && in.Leader == ""
				r.Workloads.Add(isHealthy && !cannotWake)
			}
		}
	}
	if r.Asleep > 0 && in.Leader == "" {
		r.add(holtapi.SeverityError, "", "sleeping apps", "cannot wake until the cluster has a leader again", "").Level = holtapi.LevelDown
	}
}
