package overview

import (
	"cmp"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
)

func checkWorkloads(r *Report, in Input) {
	v := in.View
	causes := checkPods(r, v)
	// outdated counts the pods that a rollout has yet to replace.
	check := func(kind string, obj metav1.Object, desired, ready, outdated int32) {
		c, object := causes[obj.GetUID()], kind+"/"+obj.GetName()
		healthy := ready >= desired && outdated <= 0
		if r.Workloads.add(healthy); healthy {
			return
		}
		state := fmt.Sprintf("%d/%d ready", ready, desired)
		if outdated > 0 {
			state += fmt.Sprintf(", %d to update", outdated)
		}
		c.stuck = c.stuck || ready == 0 && desired > 0
		r.add(c.severity(), obj.GetNamespace(), object, joined(state, c.reason), cmp.Or(c.command, "kubectl describe "+object))
	}
	for d := range list[*appsv1.Deployment](v, "deployments.apps") {
		for _, c := range d.Status.Conditions {
			refused := c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue
			late := c.Type == appsv1.DeploymentProgressing && c.Status == corev1.ConditionFalse
			if pod := causes[d.UID]; refused {
				causes[d.UID] = cause{reason: c.Message, stuck: true}
			} else if late {
				causes[d.UID] = cause{cmp.Or(pod.reason, c.Message), pod.command, true}
			}
		}
		check("deployment", d, ptr.Deref(d.Spec.Replicas, 1), d.Status.ReadyReplicas, d.Status.Replicas-d.Status.UpdatedReplicas)
	}
	for s := range list[*appsv1.StatefulSet](v, "statefulsets.apps") {
		outdated := s.Status.Replicas - s.Status.UpdatedReplicas
		if u := s.Spec.UpdateStrategy.RollingUpdate; u != nil {
			outdated -= ptr.Deref(u.Partition, 0)
		}
		check("statefulset", s, ptr.Deref(s.Spec.Replicas, 1), s.Status.ReadyReplicas, outdated)
	}
	for d := range list[*appsv1.DaemonSet](v, "daemonsets.apps") {
		check("daemonset", d, d.Status.DesiredNumberScheduled, d.Status.NumberReady, d.Status.CurrentNumberScheduled-d.Status.UpdatedNumberScheduled)
	}
	for s := range list[*appsv1.ReplicaSet](v, "replicasets.apps") {
		if controllerOfKind(s, "Deployment") == nil {
			check("replicaset", s, ptr.Deref(s.Spec.Replicas, 1), s.Status.ReadyReplicas, 0)
		}
	}
	for c := range list[*corev1.ReplicationController](v, "replicationcontrollers") {
		check("replicationcontroller", c, ptr.Deref(c.Spec.Replicas, 1), c.Status.ReadyReplicas, 0)
	}
	for job := range list[*batchv1.Job](v, "jobs.batch") {
		if job.Status.CompletionTime == nil {
			checkJob(r, v, job, causes[job.UID])
		}
	}
}

func checkJob(r *Report, v fsm.View, job *batchv1.Job, c cause) {
	if startsNoPod(job, r.Time) {
		c = cause{"has started no pod; a quota or admission may refuse its pods", "kubectl describe job/" + job.Name, true}
	}
	for _, condition := range job.Status.Conditions {
		if condition.Type == batchv1.JobFailed && condition.Status == corev1.ConditionTrue {
			if succeededSince(v, job) {
				return
			}
			c = cause{joined("has failed", condition.Message), "kubectl describe job/" + job.Name, true}
		}
	}
	if r.Workloads.add(!c.stuck); c.stuck {
		r.add(Error, job.Namespace, "job/"+job.Name, c.reason, c.command)
	}
}

func startsNoPod(job *batchv1.Job, now time.Time) bool {
	s := job.Status
	wanted := !ptr.Deref(job.Spec.Suspend, false) && ptr.Deref(job.Spec.Parallelism, 1) > 0
	counting := s.UncountedTerminatedPods != nil && len(s.UncountedTerminatedPods.Succeeded)+len(s.UncountedTerminatedPods.Failed) > 0
	return wanted && !counting && s.Active+s.Succeeded+s.Failed == 0 && now.Sub(ptr.Deref(s.StartTime, job.CreationTimestamp).Time) > time.Minute
}

// succeededSince reports whether the Job's CronJob has had a later success. A CronJob keeps its last failed Job.
func succeededSince(v fsm.View, job *batchv1.Job) bool {
	ref := controllerOfKind(job, "CronJob")
	if ref == nil {
		return false
	}
	cron := get[*batchv1.CronJob](v, "cronjobs.batch", job.Namespace, ref.Name)
	return cron != nil && job.CreationTimestamp.Before(cron.Status.LastSuccessfulTime)
}
