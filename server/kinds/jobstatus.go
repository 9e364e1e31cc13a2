package kinds

import (
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// takeJobStatus enforces the invariants that clients of Jobs rely on, for Holt's controller and for external ones
// (managedBy). Most rules apply only when the fields that they cover change, because a controller needs time to catch up
// with a changed spec.
func takeJobStatus(j, body *batchv1.Job) field.ErrorList {
	c := jobChange{spec: &j.Spec, old: j.Status, new: &j.Status, path: field.NewPath("status")}
	j.Status = body.Status
	errs := c.validateCounters()
	errs = append(errs, c.validateConditions()...)
	errs = append(errs, c.validateTimes()...)
	errs = append(errs, c.validateFinished()...)
	errs = append(errs, c.validateIndexes()...)
	return append(errs, c.validateTransitions()...)
}

// jobChange holds a Job's status before and after an update.
type jobChange struct {
	spec *batchv1.JobSpec
	old  batchv1.JobStatus
	new  *batchv1.JobStatus
	path *field.Path
}

func (c *jobChange) had(condition batchv1.JobConditionType) bool { return jobHas(&c.old, condition) }
func (c *jobChange) has(condition batchv1.JobConditionType) bool { return jobHas(c.new, condition) }

// conditionChanged reports whether any of the conditions has become true or stopped being true.
func (c *jobChange) conditionChanged(conditions ...batchv1.JobConditionType) bool {
	for _, condition := range conditions {
		if c.had(condition) != c.has(condition) {
			return true
		}
	}
	return false
}

func (c *jobChange) finished() bool { return c.has(batchv1.JobComplete) || c.has(batchv1.JobFailed) }

// finishedChanged reports whether the update changes whether the Job is finished.
func (c *jobChange) finishedChanged() bool {
	wasFinished := c.had(batchv1.JobComplete) || c.had(batchv1.JobFailed)
	return c.finished() != wasFinished
}

// rule is the result of one check. err builds the error, and is called only if the rule is broken.
type rule struct {
	broken bool
	err    func() *field.Error
}

func brokenRules(rules ...rule) field.ErrorList {
	var errs field.ErrorList
	for _, r := range rules {
		if r.broken {
			errs = append(errs, r.err())
		}
	}
	return errs
}

// invalidIf returns a rule that reports a status field as invalid if when is true.
func (c *jobChange) invalidIf(when bool, name string, value any, message string) rule {
	return rule{when, func() *field.Error { return field.Invalid(c.path.Child(name), value, message) }}
}

func (c *jobChange) invalidConditionsIf(when bool, message string) rule {
	return c.invalidIf(when, "conditions", field.OmitValueType{}, message)
}

func (c *jobChange) requiredIf(when bool, name, message string) rule {
	return rule{when, func() *field.Error { return field.Required(c.path.Child(name), message) }}
}

func (c *jobChange) validateCounters() field.ErrorList {
	errs := nonNegative(
		count{c.path.Child("active"), c.new.Active}, count{c.path.Child("succeeded"), c.new.Succeeded},
		count{c.path.Child("failed"), c.new.Failed}, count{c.path.Child("ready"), valueOf(c.new.Ready)},
		count{c.path.Child("terminating"), valueOf(c.new.Terminating)},
	)
	if u := c.new.UncountedTerminatedPods; u != nil {
		seen := sets.New[types.UID]()
		at := c.path.Child("uncountedTerminatedPods")
		errs = append(errs, uniqueUIDs(u.Succeeded, seen, at.Child("succeeded"))...)
		errs = append(errs, uniqueUIDs(u.Failed, seen, at.Child("failed"))...)
	}
	return errs
}

func uniqueUIDs(uids []types.UID, seen sets.Set[types.UID], path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for i, uid := range uids {
		switch {
		case uid == "":
			errs = append(errs, field.Invalid(path.Index(i), uid, "must not be empty"))
		case seen.Has(uid):
			errs = append(errs, field.Duplicate(path.Index(i), uid))
		}
		seen.Insert(uid)
	}
	return errs
}

func (c *jobChange) validateConditions() field.ErrorList {
	complete := c.has(batchv1.JobComplete)
	failed := c.has(batchv1.JobFailed)
	failing := c.has(batchv1.JobFailureTarget)
	criteriaMet := c.has(batchv1.JobSuccessCriteriaMet)
	return brokenRules(
		c.invalidConditionsIf(complete && failed && c.conditionChanged(batchv1.JobComplete, batchv1.JobFailed),
			"cannot set Complete=True and Failed=true conditions"),
		c.invalidConditionsIf(complete && failing && c.conditionChanged(batchv1.JobComplete, batchv1.JobFailureTarget),
			"cannot set Complete=True and FailureTarget=true conditions"),
		c.invalidConditionsIf(failed && !failing && (c.conditionChanged(batchv1.JobFailed) || c.indexesChanged(c.old.FailedIndexes, c.new.FailedIndexes)),
			"cannot set Failed=True condition without the FailureTarget=true condition"),
		c.invalidConditionsIf(complete && !criteriaMet && c.conditionChanged(batchv1.JobComplete, batchv1.JobSuccessCriteriaMet),
			"cannot set Complete=True condition without the SuccessCriteriaMet=true condition"),
		c.invalidConditionsIf(criteriaMet && failed, "cannot set SuccessCriteriaMet=True and Failed=true conditions"),
		c.invalidConditionsIf(criteriaMet && failing, "cannot set SuccessCriteriaMet=True and FailureTarget=true conditions"),
		c.invalidConditionsIf(c.spec.SuccessPolicy != nil && !criteriaMet && complete,
			"cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True"),
	)
}

func (c *jobChange) validateTimes() field.ErrorList {
	start := c.new.StartTime
	end := c.new.CompletionTime
	complete := c.has(batchv1.JobComplete)
	completionTimeChanged := !sameTime(c.old.CompletionTime, end)
	return brokenRules(
		c.invalidIf(end != nil && !complete && (completionTimeChanged || c.conditionChanged(batchv1.JobComplete)), "completionTime", end,
			"cannot set completionTime when there is no Complete=True condition"),
		c.requiredIf(end == nil && complete && (completionTimeChanged || c.conditionChanged(batchv1.JobComplete)), "completionTime",
			"completionTime is required for Complete jobs"),
		c.invalidIf(start != nil && end != nil && end.Before(start) && (completionTimeChanged || !sameTime(c.old.StartTime, start)), "completionTime", end,
			"must be equal to or after `startTime`"),
	)
}

func sameTime(a, b *metav1.Time) bool { return equality.Semantic.DeepEqual(a, b) }

// validateFinished checks the fields that a finished Job must or must not have, and that no more pods are ready than
// active.
func (c *jobChange) validateFinished() field.ErrorList {
	status := c.new
	finished := c.finished()
	finishedChanged := c.finishedChanged()
	uncounted := status.UncountedTerminatedPods
	hasUncounted := uncounted != nil && len(uncounted.Failed)+len(uncounted.Succeeded) > 0
	// A suspended Job with zero completions may finish without ever starting.
	mayLackStartTime := isTrue(c.spec.Suspend) && c.spec.Completions != nil && *c.spec.Completions == 0

	activeChanged := c.old.Active != status.Active
	startChanged := !sameTime(c.old.StartTime, status.StartTime)
	uncountedChanged := !equality.Semantic.DeepEqual(c.old.UncountedTerminatedPods, uncounted)
	terminatingChanged := !ptr.Equal(c.old.Terminating, status.Terminating)
	readyChanged := !ptr.Equal(c.old.Ready, status.Ready)

	return brokenRules(
		c.invalidIf(finished && status.Active > 0 && (finishedChanged || activeChanged),
			"active", status.Active, "active>0 is invalid for finished job"),
		c.requiredIf(finished && status.StartTime == nil && !mayLackStartTime && (finishedChanged || startChanged),
			"startTime", "startTime is required for finished job"),
		c.invalidIf(finished && hasUncounted && (finishedChanged || uncountedChanged),
			"uncountedTerminatedPods", uncounted, "must be empty for finished job"),
		c.invalidIf(finished && valueOf(status.Terminating) > 0 && (finishedChanged || terminatingChanged),
			"terminating", status.Terminating, "terminating>0 is invalid for finished job"),
		c.invalidIf(status.Ready != nil && *status.Ready > status.Active && (activeChanged || readyChanged),
			"ready", valueOf(status.Ready), "cannot set more ready pods than active"),
	)
}

func (c *jobChange) indexesChanged(before, now *string) bool {
	return !equality.Semantic.DeepEqual(before, now)
}

// validateIndexes checks completedIndexes and failedIndexes. A parse error is reported only if that field has changed, and
// the other rules are checked either way.
func (c *jobChange) validateIndexes() field.ErrorList {
	completed := c.new.CompletedIndexes
	failed := c.new.FailedIndexes
	limit := valueOf(c.spec.Completions)
	completedChanged := c.old.CompletedIndexes != completed
	failedChanged := c.indexesChanged(c.old.FailedIndexes, failed)
	hasCompletions := c.spec.Completions != nil
	completedIntervals, err := parseIndexes(completed, limit)
	errs := brokenRules(
		c.invalidIf(err != nil && hasCompletions && completedChanged, "completedIndexes", completed, fmt.Sprintf("error parsing completedIndexes: %v", err)),
		c.invalidIf(completed != "" && !indexed(c.spec) && completedChanged, "completedIndexes", completed,
			"cannot set non-empty completedIndexes when non-indexed completion mode"),
	)
	if failed == nil {
		return errs
	}
	failedIntervals, err := parseIndexes(*failed, limit)
	index, overlaps := overlap(completedIntervals, failedIntervals)
	return append(errs, brokenRules(
		c.invalidIf(err != nil && hasCompletions && c.spec.BackoffLimitPerIndex != nil && failedChanged, "failedIndexes", failed,
			fmt.Sprintf("error parsing failedIndexes: %v", err)),
		c.invalidIf(c.spec.BackoffLimitPerIndex == nil && failedChanged, "failedIndexes", *failed,
			"cannot set non-null failedIndexes when backoffLimitPerIndex is null"),
		c.invalidIf(overlaps && hasCompletions && (failedChanged || completedChanged), "failedIndexes", *failed,
			fmt.Sprintf("failedIndexes and completedIndexes overlap at index: %d", index)),
	)...)
}

// validateTransitions rejects updates that undo something final, such as a terminal condition or a counter's increase.
func (c *jobChange) validateTransitions() field.ErrorList {
	var rules []rule
	for _, condition := range []batchv1.JobConditionType{batchv1.JobFailed, batchv1.JobComplete, batchv1.JobFailureTarget} {
		rules = append(rules, c.invalidConditionsIf(c.had(condition) && !c.has(condition),
			fmt.Sprintf("cannot disable the terminal %s=True condition", condition)))
	}
	elastic := indexed(c.spec) && equality.Semantic.DeepEqual(c.spec.Completions, c.spec.Parallelism) // an elastic Job can be scaled down
	suspended := c.spec.Suspend != nil && *c.spec.Suspend
	criteriaMet := c.has(batchv1.JobSuccessCriteriaMet)
	return brokenRules(append(rules,
		c.invalidIf(c.new.Failed < c.old.Failed, "failed", c.new.Failed, "cannot decrease the failed counter"),
		c.invalidIf(c.new.Succeeded < c.old.Succeeded && !elastic, "succeeded", c.new.Succeeded, "cannot decrease the succeeded counter"),
		c.invalidIf(c.new.CompletionTime != nil && c.old.CompletionTime != nil && !sameTime(c.new.CompletionTime, c.old.CompletionTime),
			"completionTime", c.new.CompletionTime, "field is immutable"),
		c.invalidIf(c.old.StartTime != nil && !sameTime(c.old.StartTime, c.new.StartTime) && !suspended && !c.resumed(),
			"startTime", c.new.StartTime, "field is immutable for unsuspended job once set"),
		c.invalidConditionsIf(c.had(batchv1.JobSuccessCriteriaMet) && !criteriaMet, "cannot disable the SuccessCriteriaMet=True condition"),
		c.invalidConditionsIf(c.had(batchv1.JobComplete) && !c.had(batchv1.JobSuccessCriteriaMet) && criteriaMet,
			"cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions"),
	)...)
}

// resumed reports whether the update changes the Suspended condition from True to False.
func (c *jobChange) resumed() bool {
	for _, condition := range c.new.Conditions {
		if condition.Type == batchv1.JobSuspended && condition.Status == corev1.ConditionFalse {
			return c.had(batchv1.JobSuspended)
		}
	}
	return false
}
