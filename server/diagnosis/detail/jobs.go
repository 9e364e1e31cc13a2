package detail

import (
	"cmp"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/controllers/cronjob"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/jobutil"
)

// instantiateAnnotation is what kubectl create job --from sets to "manual".
const instantiateAnnotation = "cronjob.kubernetes.io/instantiate"

// addRuns adds a CronJob's schedule and its newest Jobs. A Job has itself as its only run.
func (b *builder) addRuns() {
	switch app := b.app.Value.(type) {
	case *batchv1.Job:
		b.out.Runs = []Run{runOf(app)}
	case *batchv1.CronJob:
		b.out.Schedule = scheduleOf(app, b.Now)
		if !b.lists("jobs.batch") {
			return
		}
		for _, o := range apps.Controlled(b.View, b.app) {
			if job, ok := o.Value.(*batchv1.Job); ok {
				b.out.Runs = append(b.out.Runs, runOf(job))
			}
		}
		slices.SortFunc(b.out.Runs, func(x, y Run) int { return cmp.Or(y.Created.Compare(x.Created), cmp.Compare(y.Job, x.Job)) })
		b.out.Runs = b.out.Runs[:min(len(b.out.Runs), maxRuns)]
	}
}

func scheduleOf(c *batchv1.CronJob, now time.Time) *Schedule {
	out := &Schedule{Cron: c.Spec.Schedule, TimeZone: ptr.Deref(c.Spec.TimeZone, "UTC"), Suspended: ptr.Deref(c.Spec.Suspend, false),
		Concurrency: string(c.Spec.ConcurrencyPolicy)}
	if last := c.Status.LastSuccessfulTime; last != nil {
		out.LastSuccess = last.UTC()
	}
	if !out.Suspended {
		out.Next = nextRun(c, now).UTC()
	}
	return out
}

// nextRun returns the first scheduled time after now. It returns zero if there is none, or if the schedule is invalid.
func nextRun(c *batchv1.CronJob, now time.Time) time.Time {
	// An @every schedule counts from the last run and not from now, so start there, as the controller does.
	last := ptr.Deref(c.Status.LastScheduleTime, c.CreationTimestamp)
	if next := cronjob.NextRun(c, last.Time); next.After(now) {
		return next
	}
	return cronjob.NextRun(c, now)
}

func runOf(job *batchv1.Job) Run {
	run := Run{Job: job.Name, Result: Running, Created: job.CreationTimestamp.UTC(), Manual: job.Annotations[instantiateAnnotation] == "manual"}
	end := jobutil.End(&job.Status)
	switch {
	case end != nil && end.Type == batchv1.JobFailed:
		run.Result = Failed
		run.Reason = plaintext.ShortLine(cmp.Or(end.Message, end.Reason), holtapi.MaxDiagnosisText)
	case end != nil:
		run.Result = Succeeded
	case ptr.Deref(job.Spec.Suspend, false):
		run.Result = Suspended
	}
	if end != nil {
		run.Finished = end.LastTransitionTime.UTC()
	}
	return run
}
