package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/cronjob"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/jobutil"
)

const (
	// A CronJob is overdue once its next run is due and the first has had at least minOverdue, and overdueFactor times
	// as long as the last successful Job took.
	minOverdue    = 2 * time.Minute
	overdueFactor = 2
	// A Job that has taken slowFactor times as long as the last one, and slowJob more, gets a warning even before that.
	slowFactor = 5
	slowJob    = time.Hour

	// startedByHand is the reason of the warning that a CronJob gets for each Job of kubectl create job --from.
	startedByHand = "UnexpectedJob"
)

// cronJob judges a CronJob by whether it has succeeded when it should have.
func (v visit) cronJob(c *batchv1.CronJob) {
	v.cronState(c)
	v.checked("the schedule", "its Jobs")
	v.refusedChildren(c, cronjob.New)
	if ptr.Deref(c.Spec.Suspend, false) {
		v.suspended("is suspended, so it starts no Jobs")
		if v.Survey {
			return
		}
	}
	all := controlled[*batchv1.Job](v, jobs, c)
	if failed := apps.LastFailedJob(c, all); failed != nil {
		v.failedRun(c, failed)
	}
	var running *batchv1.Job
	if i := slices.IndexFunc(all, func(j *batchv1.Job) bool { return jobutil.End(&j.Status) == nil }); i >= 0 {
		running = all[i]
		v.amend(func() { v.at(jobs, c.Namespace, running.Name).examine(running) }, func(f *holtapi.Finding) bool {
			if running.CreationTimestamp.Before(c.Status.LastSuccessfulTime) { // a later Job has done the work
				f.Severity = holtapi.SeverityWarning
				f.Harm = ""
			}
			if f.Severity == holtapi.SeverityError && c.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent {
				f.Next += "; a change of the CronJob does not reach this Job, and later runs wait for it, so then delete " + label(jobs, running.Name)
			}
			return true
		})
	}
	v.skippedRuns(c)
	if !v.hasError() && !ptr.Deref(c.Spec.Suspend, false) {
		v.overdue(c, running, usualDuration(all))
	}
	if !v.hasError() && !ptr.Deref(c.Spec.Suspend, false) {
		v.deletedRun(c, all)
	}
}

// deletedRun reports a last run that has not succeeded, and whose Job is gone, as happens when its TTL has passed.
func (v visit) deletedRun(c *batchv1.CronJob, all []*batchv1.Job) {
	// With a shorter TTL, a Job may be gone before its success has been recorded.
	const minTTL = 5
	scheduled := c.Status.LastScheduleTime
	if scheduled == nil || len(c.Status.Active) > 0 || ptr.Deref(c.Spec.JobTemplate.Spec.TTLSecondsAfterFinished, minTTL) < minTTL {
		return
	}
	// A restore skips the runs that have become due by setting this time to its own, which is not a whole minute as that of a run is.
	if scheduled.Second() != 0 && !strings.HasPrefix(c.Spec.Schedule, "@every") {
		return
	}
	hasSucceeded := c.Status.LastSuccessfulTime != nil && !c.Status.LastSuccessfulTime.Before(scheduled)
	hasJob := slices.ContainsFunc(all, func(j *batchv1.Job) bool { return !j.CreationTimestamp.Before(scheduled) })
	if hasSucceeded || hasJob {
		return
	}
	v.addFinding(holtapi.Finding{Severity: holtapi.SeverityError, Log: logOfDeleted(v.key), Command: holtapi.InNamespace("holt tail "+Label(v.key), c.Namespace),
		Cause: "the run that was due at " + scheduled.UTC().Format(time.RFC3339) + " has not succeeded, and its Job has been deleted",
		Next:  fmt.Sprintf("check the logs of its last pod; then wait for the next run, or start one with kubectl create job NAME --from cronjob/%s -n %s", c.Name, c.Namespace)})
}

func (v visit) cronState(c *batchv1.CronJob) {
	switch s := c.Status; {
	case s.LastSuccessfulTime != nil:
		v.state("last succeeded %s ago", duration.HumanDuration(v.Now.Sub(s.LastSuccessfulTime.Time)))
	case s.LastScheduleTime != nil:
		v.state("has not succeeded yet")
	default:
		v.state("has had no scheduled run yet")
	}
}

// failedRun reports a failed Job until a later one succeeds.
func (v visit) failedRun(c *batchv1.CronJob, failed *batchv1.Job) {
	runNow := fmt.Sprintf("kubectl create job NAME --from cronjob/%s -n %s", c.Name, c.Namespace)
	v.amend(func() { v.at(jobs, c.Namespace, failed.Name).examine(failed) }, func(f *holtapi.Finding) bool {
		f.AfterFix = "; then wait for the next run, or start one with " + runNow
		f.Next = strings.TrimSuffix(f.Next, recreateJob) + f.AfterFix
		return true
	})
}

// usualDuration returns how long the newest successful Job took, or 0.
func usualDuration(newestFirst []*batchv1.Job) time.Duration {
	for _, j := range newestFirst {
		if j.Status.CompletionTime != nil && j.Status.StartTime != nil {
			return j.Status.CompletionTime.Sub(j.Status.StartTime.Time)
		}
	}
	return 0
}

// overdue reports a CronJob that has gone too long without a success, whatever has become of its Jobs.
func (v visit) overdue(c *batchv1.CronJob, running *batchv1.Job, usual time.Duration) {
	// An edit may have resumed the CronJob or changed its schedule, so earlier runs were not necessarily due.
	since := apps.SpecChanged(c)
	if last := c.Status.LastSuccessfulTime; last != nil && last.After(since) {
		since = last.Time
	}
	if running != nil && running.CreationTimestamp.Time.Before(since) && c.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent {
		since = running.CreationTimestamp.Add(-time.Second)
	}
	first := cronjob.NextRun(c, since)
	second := cronjob.NextRun(c, first)
	allowed := max(minOverdue, overdueFactor*usual)
	isOverdue := !first.IsZero() && v.Now.After(second) && v.Now.Sub(first) > allowed
	cause := slices.IndexFunc(v.d.Findings, holtapi.Finding.NeedsAttention)
	switch {
	case isOverdue && cause >= 0:
		v.d.Findings[cause].Severity = holtapi.SeverityError
	case running != nil && (isOverdue || usual > 0 && v.Now.Sub(running.CreationTimestamp.Time) > slowFactor*usual+slowJob):
		v.longRun(c, running, allowed, isOverdue)
	case isOverdue:
		v.addFinding(holtapi.Finding{Severity: holtapi.SeverityError, Log: logOfDeleted(v.key), Command: holtapi.InNamespace("holt tail "+Label(v.key), c.Namespace),
			Cause: "no run has succeeded since the one that was due at " + first.UTC().Format(time.RFC3339) + ", and no Job shows why",
			Next:  "check the logs of its earlier pods, and its Events; to keep failed Jobs, raise failedJobsHistoryLimit or ttlSecondsAfterFinished"})
	case first.IsZero():
		v.warn("its schedule "+c.Spec.Schedule+" never comes due", "fix the schedule, or suspend the CronJob if it is only run by hand", v.kubectl("edit"))
	}
}

// longRun reports the running Job of a CronJob that should have succeeded by now.
func (v visit) longRun(c *batchv1.CronJob, running *batchv1.Job, allowed time.Duration, isOverdue bool) {
	isReplacement := c.Spec.ConcurrencyPolicy == batchv1.ReplaceConcurrent
	// A Job that is catching up after an outage or a restore has started late. If it is the only one, it gets the full time.
	age := v.Now.Sub(running.CreationTimestamp.Time)
	isAlone := c.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent
	if !isReplacement && age < normalStart || isAlone && age <= allowed {
		return
	}
	at := v.at(jobs, c.Namespace, running.Name)
	f := holtapi.Finding{
		Severity: errorIf(isOverdue),
		Cause:    "is still running after " + duration.HumanDuration(age),
		Next:     "check its log to see what it is waiting for; to have a Job that hangs stopped, set activeDeadlineSeconds in the jobTemplate",
		Command:  holtapi.InNamespace("holt tail "+Label(v.key), c.Namespace),
	}
	switch {
	case !isOverdue:
		f.Cause += ", which is much longer than the last Job took"
	case c.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent:
		f.Cause += ", so later runs are skipped (concurrencyPolicy is Forbid)"
	case isReplacement:
		f.Cause += ", and the earlier Jobs were replaced before they could finish (concurrencyPolicy is Replace)"
		f.Next = "run the CronJob less often, or check its log to see why it takes so long"
	default:
		f.Cause += ", and no earlier Job has succeeded in time either"
	}
	if all := controlled[*corev1.Pod](v, pods, running); len(all) > 0 {
		f.Log = &holtapi.LogExcerpt{Pod: all[0].Name, Container: mainContainer(all[0])}
	}
	at.addFinding(f)
}

// skippedRuns reports what the controller says about runs that it does not start.
func (v visit) skippedRuns(c *batchv1.CronJob) {
	for _, change := range cronjob.New().Plan(v.View, v.key, v.Now).Changes {
		switch e := change.Event; {
		case change.Verb != controllers.Record, e.Reason == startedByHand:
		case e.Reason == "JobAlreadyActive":
			if !v.Survey {
				v.wait(e.Message, "wait for the running Job, delete it, or change concurrencyPolicy", "")
			}
		case e.Reason == "MissSchedule" && c.Spec.StartingDeadlineSeconds != nil:
			v.warn(e.Message, fmt.Sprintf("raise or remove startingDeadlineSeconds, which is %d", *c.Spec.StartingDeadlineSeconds), v.kubectl("edit"))
		case e.Type == corev1.EventTypeWarning:
			v.warn(e.Message, "check the schedule and startingDeadlineSeconds", v.kubectl("describe"))
		}
	}
}
