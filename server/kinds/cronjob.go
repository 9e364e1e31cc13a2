package kinds

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/cronschedule"
	"github.com/holt-project/holt/server/kinds/warnings"
)

func cronJob() *Kind {
	gvk := batchv1.SchemeGroupVersion.WithKind("CronJob")
	newBody := func() fsm.Value { return &batchv1.CronJob{} }
	spec := batchv1.CronJobSpec{}.SwaggerDoc()
	status := batchv1.CronJobStatus{}.SwaggerDoc()
	return &Kind{
		GVK:      gvk,
		Resource: "cronjobs", Singular: "cronjob", ShortNames: []string{"cj"}, Categories: []string{"all"},
		Namespaced: true,
		New:        newBody,
		NewList:    func() runtime.Object { return &batchv1.CronJobList{} },
		Default:    defaultCronJob,
		Prepare: preparer[*batchv1.CronJob]{
			spec:       func(c *batchv1.CronJob) any { return &c.Spec },
			initStatus: func(c *batchv1.CronJob) { c.Status = batchv1.CronJobStatus{} },
			keepStatus: func(c, old *batchv1.CronJob) { c.Status = old.Status },
		}.prepare,
		Warnings:       warn(warnings.CronJob),
		Validate:       validateCronJob,
		ValidateCreate: validateCronJobName,
		Subresources: map[string]Subresource{
			"status": statusSubresource(gvk, newBody, func(c, body *batchv1.CronJob) field.ErrorList {
				c.Status = body.Status
				return nil
			}),
		},
		Columns: append([]metav1.TableColumnDefinition{
			column("Schedule", "string", spec["schedule"]),
			column("Timezone", "string", spec["timeZone"]),
			column("Suspend", "boolean", spec["suspend"]),
			column("Active", "integer", status["active"]),
			column("Last Schedule", "string", status["lastScheduleTime"]),
			ageColumn(),
		}, templateColumns(batchv1.JobSpec{}.SwaggerDoc()["selector"])...),
		Row: cronJobRow,
	}
}

func defaultCronJob(obj fsm.Value) {
	spec := &obj.(*batchv1.CronJob).Spec
	setDefault(&spec.ConcurrencyPolicy, batchv1.AllowConcurrent)
	setDefaultPointer(&spec.Suspend, false)
	setDefaultPointer(&spec.SuccessfulJobsHistoryLimit, 3)
	setDefaultPointer(&spec.FailedJobsHistoryLimit, 1)
	spec.JobTemplate.Spec.Scheduling = nil // as in a job
	defaultJobPods(&spec.JobTemplate.Spec)
}

func validateCronJob(obj fsm.Value) field.ErrorList {
	c := obj.(*batchv1.CronJob)
	path := field.NewPath("spec")
	errs := validateSchedule(c.Spec.Schedule, path.Child("schedule"))
	if c.Spec.StartingDeadlineSeconds != nil {
		errs = append(errs, apivalidation.ValidateNonnegativeField(*c.Spec.StartingDeadlineSeconds, path.Child("startingDeadlineSeconds"))...)
	}
	if c.Spec.TimeZone != nil {
		errs = append(errs, validateTimeZone(*c.Spec.TimeZone, path.Child("timeZone"))...)
	}
	errs = append(errs, oneOf(path.Child("concurrencyPolicy"), c.Spec.ConcurrencyPolicy,
		batchv1.AllowConcurrent, batchv1.ForbidConcurrent, batchv1.ReplaceConcurrent)...)
	job := &c.Spec.JobTemplate.Spec
	at := path.Child("jobTemplate", "spec")
	errs = append(errs, validateJobSpec(job, at)...)
	if job.Selector != nil {
		errs = append(errs, field.Invalid(at.Child("selector"), job.Selector, "`selector` will be auto-generated"))
	}
	if job.ManualSelector != nil && *job.ManualSelector {
		errs = append(errs, field.NotSupported(at.Child("manualSelector"), job.ManualSelector, []string{"nil", "false"}))
	}
	errs = append(errs, nonNegative(
		count{path.Child("successfulJobsHistoryLimit"), valueOf(c.Spec.SuccessfulJobsHistoryLimit)},
		count{path.Child("failedJobsHistoryLimit"), valueOf(c.Spec.FailedJobsHistoryLimit)},
	)...)
	return errs
}

// validateCronJobName leaves room for the timestamp that is appended to the names of the CronJob's Jobs.
func validateCronJobName(obj fsm.Value) field.ErrorList {
	const limit = maxObjectName - cronJobSuffixLength
	if len(obj.GetName()) <= limit {
		return nil
	}
	return field.ErrorList{field.Invalid(field.NewPath("metadata", "name"), obj.GetName(), fmt.Sprintf("must be no more than %d characters", limit))}
}

func validateSchedule(schedule string, path *field.Path) field.ErrorList {
	if schedule == "" {
		return field.ErrorList{field.Required(path, "")}
	}
	if _, err := cronschedule.Parse(schedule); err != nil {
		return field.ErrorList{field.Invalid(path, schedule, err.Error())}
	}
	return nil
}

// zonePart is one component of a zone's name, by the rules of the time zone database.
var zonePart = regexp.MustCompile(`^[A-Za-z._0-9+][A-Za-z._0-9+-]{0,13}$`)

func validateTimeZone(zone string, path *field.Path) field.ErrorList {
	if zone == "" {
		return field.ErrorList{field.Invalid(path, zone, "timeZone must be nil or non-empty string")}
	}
	for _, part := range strings.Split(zone, "/") {
		if part == "." || part == ".." || !zonePart.MatchString(part) {
			return field.ErrorList{field.Invalid(path, zone, "unknown time zone "+zone)}
		}
	}
	var errs field.ErrorList
	if strings.EqualFold(zone, "Local") {
		errs = append(errs, field.Invalid(path, zone, "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"))
	}
	if _, err := time.LoadLocation(zone); err != nil {
		errs = append(errs, field.Invalid(path, zone, err.Error()))
	}
	return errs
}

func cronJobRow(obj fsm.Value, now time.Time) []any {
	c := obj.(*batchv1.CronJob)
	last := none
	zone := none
	suspended := unset
	if c.Status.LastScheduleTime != nil {
		last = since(c.Status.LastScheduleTime.Time, now)
	}
	if c.Spec.TimeZone != nil {
		zone = *c.Spec.TimeZone
	}
	if c.Spec.Suspend != nil {
		suspended = "False"
		if *c.Spec.Suspend {
			suspended = "True"
		}
	}
	job := &c.Spec.JobTemplate.Spec
	return append([]any{c.Spec.Schedule, zone, suspended, int64(len(c.Status.Active)), last, age(obj, now)},
		templateRow(&job.Template.Spec, job.Selector)...)
}
