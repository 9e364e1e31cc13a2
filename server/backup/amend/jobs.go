package amend

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/cronschedule"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/jobutil"
)

// advanceCronJobs keeps each CronJob from starting a run that it has done since the backup. If the CronJob has not lived on
// until now, nothing says which runs those are, so it skips all that have become due. A suspended CronJob stays as it is,
// because it starts nothing until someone resumes it.
func (a *amendment) advanceCronJobs(now time.Time) {
	for key, cron := range a.backup.cronJobs {
		switch {
		case a.present.hasSame(key, cron):
			cron.Status = *a.present.cronJobs[key].Status.DeepCopy()
		case !ptr.Deref(cron.Spec.Suspend, false) && isDue(cron, now):
			cron.Status.LastScheduleTime = new(metav1.NewTime(now.UTC().Truncate(time.Second)))
		}
	}
}

// isDue reports whether a CronJob has a scheduled time between its last run and now.
func isDue(cron *batchv1.CronJob, now time.Time) bool {
	schedule, err := cronschedule.Parse(cron.Spec.Schedule)
	if err != nil {
		return false
	}
	zone, err := time.LoadLocation(ptr.Deref(cron.Spec.TimeZone, "UTC"))
	if err != nil {
		return true // another server may know the zone
	}
	last := ptr.Deref(cron.Status.LastScheduleTime, cron.CreationTimestamp).Time
	// The cron library loops forever at a day that a time zone has skipped, and the last such day was in 2011.
	if last.Year() < 2012 {
		return true
	}
	next := schedule.Next(last.In(zone))
	return !next.IsZero() && !next.After(now)
}

// advanceJobs gives each Job its present status, holds back those that may have finished, and keeps the later runs of CronJobs.
func (a *amendment) advanceJobs() {
	for key, job := range a.backup.jobs {
		running := a.present.jobs[key]
		isKnown := a.present.hasSame(key, job) && (hasFinished(running) || !terminating(running))
		held := holtapi.HeldJob{Namespace: key.Namespace, Name: key.Name}
		switch {
		case isKnown:
			job.Status = *running.Status.DeepCopy()
		case hasFinished(job), a.backup.doomed(job):
		case a.backup.cronJobOf(job) != nil:
			// As a suspended Job, it would block all later runs under the policy Forbid.
			delete(a.backup.jobs, key)
			delete(a.backup.all, key)
			a.leaveOutPodsOf(job)
			held.LeftOut = true
			a.notes.Jobs = append(a.notes.Jobs, held)
		case a.present.sameCluster && !ptr.Deref(job.Spec.Suspend, false):
			job.Spec.Suspend = new(true)
			a.notes.Jobs = append(a.notes.Jobs, held)
		}
	}
	for key, job := range a.present.jobs {
		if a.backup.jobs[key] == nil && !terminating(job) && a.backup.cronJobOf(job) != nil {
			a.backup.add(key, job.DeepCopy())
		}
	}
}

// leaveOutPodsOf removes the pods of a CronJob's run that is left out. An agent would otherwise start them again before the garbage
// collector deletes them. With a present state, keepPods decides.
func (a *amendment) leaveOutPodsOf(job *batchv1.Job) {
	if a.present.clusterID() != "" {
		return
	}
	for _, key := range a.backup.podsByOwner[job.UID] {
		delete(a.backup.pods, key)
		delete(a.backup.all, key)
	}
}

// hasFinished also counts a Job whose outcome is decided, because it starts no more pods.
func hasFinished(job *batchv1.Job) bool {
	status := &job.Status
	return jobutil.End(status) != nil || jobutil.Is(status, batchv1.JobSuccessCriteriaMet) || jobutil.Is(status, batchv1.JobFailureTarget)
}

// cronJobOf returns the CronJob that controls a Job, or nil.
func (o *objects) cronJobOf(job *batchv1.Job) *batchv1.CronJob {
	owner := metav1.GetControllerOfNoCopy(job)
	if owner == nil {
		return nil
	}
	cron := o.cronJobs[fsm.Key{Resource: cronJobs, Namespace: job.Namespace, Name: owner.Name}]
	if cron == nil || cron.UID != owner.UID {
		return nil
	}
	return cron
}
