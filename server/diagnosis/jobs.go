package diagnosis

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/cronjob"
	"github.com/holt-project/holt/server/controllers/job"
)

func (v visit) job(j *batchv1.Job) {
	v.checked("the Job's conditions")
	s := j.Status
	if s.CompletionTime != nil {
		v.state("is complete")
		return
	}
	all := controlled[*corev1.Pod](v, pods, j)
	for _, c := range s.Conditions {
		if c.Type == batchv1.JobFailed && c.Status == corev1.ConditionTrue {
			v.state("has failed")
			next := "fix the cause, then delete and recreate the Job, because a failed Job is not retried"
			if c.Reason == batchv1.JobReasonDeadlineExceeded {
				next = "raise activeDeadlineSeconds, then delete and recreate the Job"
			}
			v.fail(whyapi.Joined("has failed", c.Message), next, v.kubectl("describe"))
			v.pods(lastFailed(all), anyFinding)
			return
		}
	}
	v.state("%d active, %d succeeded, %d failed", s.Active, s.Succeeded, s.Failed)
	if ptr.Deref(j.Spec.Suspend, false) || ptr.Deref(j.Spec.Parallelism, 1) == 0 {
		if !v.Survey {
			v.warn("is suspended, or its parallelism is 0", "set spec.suspend to false, and spec.parallelism to at least 1", v.kubectl("edit"))
		}
		return
	}
	if !v.refusedChildren(j, job.New) && startsNoPod(j, v.Now) {
		v.fail("has not started any pods", "check its Events, and look for a quota or a webhook that rejects its pods", v.kubectl("describe"))
	}
	v.pods(lastFailed(all), anyFinding)
	// Jobs start pods all the time, so a survey reports only their errors.
	v.pods(slices.DeleteFunc(all, podrules.HasEnded), func(f whyapi.Finding) bool { return f.Severity == whyapi.Error || !v.Survey })
}

func startsNoPod(j *batchv1.Job, now time.Time) bool {
	s := j.Status
	counting := s.UncountedTerminatedPods != nil && len(s.UncountedTerminatedPods.Succeeded)+len(s.UncountedTerminatedPods.Failed) > 0
	return !counting && s.Active+s.Succeeded+s.Failed == 0 && now.Sub(ptr.Deref(s.StartTime, j.CreationTimestamp).Time) > time.Minute
}

func (v visit) cronJob(c *batchv1.CronJob) {
	v.state("has not run yet")
	if c.Status.LastScheduleTime != nil {
		v.state("last ran at %s", c.Status.LastScheduleTime.UTC().Format(time.RFC3339))
	}
	v.checked("the schedule", "the newest Job")
	v.refusedChildren(c, cronjob.New)
	if v.Survey {
		return
	}
	if ptr.Deref(c.Spec.Suspend, false) {
		v.warn("is suspended", "set spec.suspend to false", v.kubectl("patch")+` -p '{"spec":{"suspend":false}}'`)
	}
	for _, change := range cronjob.New().Plan(v.View, v.key, v.Now).Changes {
		switch e := change.Event; {
		case change.Verb != controllers.Record:
		case e.Reason == "JobAlreadyActive":
			v.wait(e.Message, "wait for the running Job, delete it, or change concurrencyPolicy", "")
		case e.Type == corev1.EventTypeWarning:
			v.warn(e.Message, "check the schedule and startingDeadlineSeconds", v.kubectl("describe"))
		}
	}
	if all := controlled[*batchv1.Job](v, jobs, c); len(all) > 0 {
		v.at(jobs, c.Namespace, all[0].Name).examine(all[0])
	}
}
