package job

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// checkFinished returns the interim condition with which the Job must finish now, or nil if it may keep running.
func (t *turn) checkFinished() *batchv1.JobCondition {
	fail := func(reason, message string) *batchv1.JobCondition {
		return t.trueCondition(batchv1.JobFailureTarget, reason, message)
	}
	for _, pod := range t.state.pods {
		v := applyFailurePolicy(t.job.Spec.PodFailurePolicy, pod)
		if t.state.failed(pod) && v.action == batchv1.PodFailurePolicyActionFailJob {
			return fail(batchv1.JobReasonPodFailurePolicy, v.message)
		}
	}
	switch {
	case t.state.failures > int(*t.job.Spec.BackoffLimit) || t.state.restartedTooOften():
		return fail(batchv1.JobReasonBackoffLimitExceeded, "Job has reached the specified backoff limit")
	case t.overdue():
		return fail(batchv1.JobReasonDeadlineExceeded, "Job was active longer than specified deadline")
	case !indexed(t.job):
		return nil
	}
	failed := t.state.failedIndexes.total()
	limit := t.job.Spec.MaxFailedIndexes
	if limit != nil && failed > int(*limit) {
		return fail(batchv1.JobReasonMaxFailedIndexesExceeded, "Job has exceeded the specified maximal number of failed indexes")
	}
	if failed > 0 && failed+t.state.succeededIndexes.total() >= t.state.completions() {
		return fail(batchv1.JobReasonFailedIndexes, "Job has failed indexes")
	}
	if message, met := successRule(t.job.Spec.SuccessPolicy, t.state.completions(), t.state.succeededIndexes); met {
		return t.trueCondition(batchv1.JobSuccessCriteriaMet, batchv1.JobReasonSuccessPolicy, message)
	}
	return nil
}

// restartedTooOften applies the backoff limit to pods with restartPolicy OnFailure, which restart instead of failing.
func (o *observed) restartedTooOften() bool {
	if o.job.Spec.Template.Spec.RestartPolicy != corev1.RestartPolicyOnFailure {
		return false
	}
	var restarts int32
	for _, pod := range o.pods {
		if pod.Status.Phase != corev1.PodRunning && pod.Status.Phase != corev1.PodPending {
			continue
		}
		for _, list := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
			for i := range list {
				restarts += list[i].RestartCount
			}
		}
	}
	return restarts > 0 && restarts >= *o.job.Spec.BackoffLimit
}

// overdue reports whether the Job has passed its active deadline. If not, it schedules a plan for that time.
func (t *turn) overdue() bool {
	if t.job.Spec.ActiveDeadlineSeconds == nil || t.next.StartTime == nil || suspended(t.job) {
		return false
	}
	end := t.next.StartTime.Add(time.Duration(*t.job.Spec.ActiveDeadlineSeconds) * time.Second)
	if t.state.now.Before(end) {
		t.plan.At(end)
		return false
	}
	return true
}

// conclude writes the interim condition, and the final one once no pod is left that might still be counted.
func (t *turn) conclude(ending *batchv1.JobCondition) {
	switch {
	case ending == nil: // still running
	case t.state.storedEnding == nil:
		t.next.Conditions = append(t.next.Conditions, *ending)
	case len(t.state.live)+len(t.state.terminating)+t.uncounted() > 0 || t.state.anyTracked():
		// Wait until all pods have terminated and are counted.
	case ending.Type == batchv1.JobFailureTarget:
		t.next.Conditions = append(t.next.Conditions, *t.trueCondition(batchv1.JobFailed, ending.Reason, ending.Message))
		t.queueEvent(corev1.EventTypeWarning, ending.Reason, ending.Message)
	default:
		t.next.Conditions = append(t.next.Conditions, *t.trueCondition(batchv1.JobComplete, ending.Reason, ending.Message))
		t.next.CompletionTime = t.state.timestamp()
		if t.job.Spec.Completions != nil && int(t.next.Succeeded) > t.state.completions() {
			t.queueEvent(corev1.EventTypeWarning, "TooManySucceededPods", "Too many succeeded pods running after completion count reached")
		}
		t.queueEvent(corev1.EventTypeNormal, "Completed", "Job completed")
	}
}

func (o *observed) anyTracked() bool {
	for _, pod := range o.pods {
		if isTracked(pod) {
			return true
		}
	}
	return false
}

// trueCondition returns a condition with the status True.
func (t *turn) trueCondition(c batchv1.JobConditionType, reason, message string) *batchv1.JobCondition {
	return &batchv1.JobCondition{Type: c, Status: corev1.ConditionTrue, LastProbeTime: *t.state.timestamp(),
		LastTransitionTime: *t.state.timestamp(), Reason: reason, Message: message}
}
