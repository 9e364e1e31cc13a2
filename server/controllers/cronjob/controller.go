package cronjob

import (
	"fmt"
	"maps"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const (
	resource = "cronjobs.batch"
	jobs     = "jobs.batch"
)

var kind = batchv1.SchemeGroupVersion.WithKind("CronJob")

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name: "cronjob-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			resource: controllers.Self,
			jobs:     controllers.ControllerOf(kind.Kind, resource),
		},
		Plan: plan,
	}
}

// planner builds one plan for one CronJob.
type planner struct {
	plan *controllers.Plan
	now  time.Time
	cron *batchv1.CronJob       // as stored
	next *batchv1.CronJobStatus // the new status
	jobs []*batchv1.Job         // the Jobs that the CronJob controls
}

func plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	c := stored.Value.(*batchv1.CronJob)
	t := &planner{plan: &p, now: now, cron: c, next: c.Status.DeepCopy()}
	for o := range v.ByIndex("", kinds.ByOwner, string(c.UID)) {
		if j, ok := o.Value.(*batchv1.Job); ok && metav1.IsControlledBy(j, c) {
			t.jobs = append(t.jobs, j)
		}
	}
	t.observe()
	if !equality.Semantic.DeepEqual(&c.Status, t.next) {
		next := c.DeepCopy()
		next.Status = *t.next
		p.UpdateStatus(resource, next)
		return p // starting and deleting Jobs depends on the status, so it waits for the next plan
	}
	t.trimHistory()
	if c.DeletionTimestamp == nil && !ptr.Deref(c.Spec.Suspend, false) {
		t.followSchedule(v)
	}
	return p
}

// followSchedule starts the Job that is due, if any, and schedules a plan for the next run.
func (t *planner) followSchedule(v fsm.View) {
	cal, err := calendarOf(t.cron, t.now)
	if err != nil {
		t.record(corev1.EventTypeWarning, "UnparseableSchedule", "unparseable schedule: %q : %s", t.cron.Spec.Schedule, err)
		return
	}
	if next := cal.next(); !next.IsZero() {
		t.plan.At(next)
	}
	from := cal.since
	deadline := t.cron.Spec.StartingDeadlineSeconds
	if deadline != nil {
		earliestStart := t.now.Add(-time.Duration(*deadline) * time.Second)
		if earliestStart.After(from) {
			from = earliestStart
		}
	}
	due, missed := cal.due(from)
	if missed > manyMissed {
		t.record(corev1.EventTypeWarning, "TooManyMissedTimes",
			"too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew")
	}
	if missed == 0 {
		if late, n := cal.due(cal.since); n > 0 {
			t.record(corev1.EventTypeWarning, "MissSchedule", "Missed scheduled time to start a job: %s", late.UTC().Format(time.RFC1123Z))
		}
		return
	}
	if _, exists := v.Get(fsm.Key{Resource: jobs, Namespace: t.cron.Namespace, Name: jobName(t.cron, due)}); !exists {
		t.start(due)
	}
}

// start creates the Job that is due, unless the concurrency policy forbids it.
func (t *planner) start(due time.Time) {
	for _, j := range t.jobs {
		if t.activeIndex(j.UID) < 0 {
			continue
		}
		switch t.cron.Spec.ConcurrencyPolicy {
		case batchv1.ForbidConcurrent:
			t.record(corev1.EventTypeNormal, "JobAlreadyActive",
				"Not starting job because prior execution is running and concurrency policy is Forbid")
			return
		case batchv1.ReplaceConcurrent:
			t.remove(j)
		}
	}
	j := newJob(t.cron, due)
	t.plan.Create(jobs, j)
	t.plan.Report(resource, t.cron, corev1.EventTypeNormal, "SuccessfulCreate", "Created job "+j.Name)
}

func (t *planner) remove(j *batchv1.Job) {
	t.plan.Delete(jobs, j)
	t.plan.Report(resource, t.cron, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted job "+j.Name)
}

func (t *planner) record(eventType, reason, format string, args ...any) {
	t.plan.Record(resource, t.cron, eventType, reason, fmt.Sprintf(format, args...))
}

// jobName returns the name of the Job that is due at the given time.
func jobName(c *batchv1.CronJob, due time.Time) string {
	return fmt.Sprintf("%s-%d", c.Name, due.Unix()/60)
}

func newJob(c *batchv1.CronJob, due time.Time) *batchv1.Job {
	template := c.Spec.JobTemplate.DeepCopy()
	annotations := map[string]string{}
	maps.Copy(annotations, template.Annotations)
	if zone, err := zoneOf(c); err == nil { // calendarOf has already reported an invalid zone
		due = due.In(zone)
	}
	annotations[batchv1.CronJobScheduledTimestampAnnotation] = due.Format(time.RFC3339)
	return &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{
			Name: jobName(c, due), Namespace: c.Namespace, Labels: template.Labels, Annotations: annotations,
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(c, kind)},
		},
		Spec: template.Spec,
	}
}

// scheduledTime returns the time for which a Job was scheduled. It returns false for a Job that this controller did not
// create.
func scheduledTime(c *batchv1.CronJob, j *batchv1.Job) (time.Time, bool) {
	due, err := time.Parse(time.RFC3339, j.Annotations[batchv1.CronJobScheduledTimestampAnnotation])
	return due, err == nil && strings.HasPrefix(j.Name, c.Name+"-") && j.Name == jobName(c, due)
}
