package job

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// reason returns why the job must end now, as its interim condition; nil if it may go on.
func (t *turn) reason() *batchv1.JobCondition {
	fail := func(reason, message string) *batchv1.JobCondition {
		return t.interim(batchv1.JobFailureTarget, reason, message)
	}
	for _, pod := range t.state.pods {
		if v := judge(t.job.Spec.PodFailurePolicy, pod); t.state.failed(pod) && v.action == batchv1.PodFailurePolicyActionFailJob {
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
	lost := t.state.lost.total()
	limit := t.job.Spec.MaxFailedIndexes
	if limit != nil && lost > int(*limit) {
		return fail(batchv1.JobReasonMaxFailedIndexesExceeded, "Job has exceeded the specified maximal number of failed indexes")
	}
	if lost > 0 && lost+t.state.done.total() >= t.state.completions() {
		return fail(batchv1.JobReasonFailedIndexes, "Job has failed indexes")
	}
	if message, met := successRule(t.job.Spec.SuccessPolicy, t.state.completions(), t.state.done); met {
		return t.interim(batchv1.JobSuccessCriteriaMet, batchv1.JobReasonSuccessPolicy, message)
	}
	return nil
}

// restartedTooOften is the limit for pods that restart in place, and so never fail.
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

// overdue reports whether the job has had its time, or asks to be planned again when it will have.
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
	case ending == nil:
	case t.state.end == nil:
		t.next.Conditions = append(t.next.Conditions, *ending)
	case len(t.state.live)+len(t.state.exit)+t.uncounted() > 0 || t.state.anyTracked():
	case ending.Type == batchv1.JobFailureTarget:
		t.next.Conditions = append(t.next.Conditions, *t.interim(batchv1.JobFailed, ending.Reason, ending.Message))
		t.tell(corev1.EventTypeWarning, ending.Reason, ending.Message)
	default:
		t.next.Conditions = append(t.next.Conditions, *t.interim(batchv1.JobComplete, ending.Reason, ending.Message))
		t.next.CompletionTime = t.state.stamp()
		if t.job.Spec.Completions != nil && int(t.next.Succeeded) > t.state.completions() {
			t.tell(corev1.EventTypeWarning, "TooManySucceededPods", "Too many succeeded pods running after completion count reached")
		}
		t.tell(corev1.EventTypeNormal, "Completed", "Job completed")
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

// interim makes a condition that is true.
func (t *turn) interim(c batchv1.JobConditionType, reason, message string) *batchv1.JobCondition {
	return &batchv1.JobCondition{Type: c, Status: corev1.ConditionTrue, LastProbeTime: *t.state.stamp(),
		LastTransitionTime: *t.state.stamp(), Reason: reason, Message: message}
}
