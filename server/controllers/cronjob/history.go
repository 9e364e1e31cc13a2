package cronjob

import (
	"cmp"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/server/objects/jobutil"
)

// observe updates the status from the current state of the Jobs.
func (t *planner) observe() {
	exists := map[types.UID]bool{}
	for _, j := range t.jobs {
		exists[j.UID] = true
		if due, ours := scheduledTime(t.cron, j); ours && (t.next.LastScheduleTime == nil || due.After(t.next.LastScheduleTime.Time)) {
			at := metav1.NewTime(due.UTC())
			t.next.LastScheduleTime = &at
		}
		t.observeJob(j)
	}
	for _, ref := range slices.Clone(t.next.Active) {
		if !exists[ref.UID] {
			t.removeActive(ref.UID)
			t.record(corev1.EventTypeNormal, "MissingJob", "Active job went missing: %v", ref.Name)
		}
	}
}

func (t *planner) observeJob(j *batchv1.Job) {
	outcome := jobutil.End(&j.Status)
	listed := t.activeIndex(j.UID) >= 0
	_, ours := scheduledTime(t.cron, j)
	switch {
	case outcome == nil && j.DeletionTimestamp != nil:
		t.removeActive(j.UID)
	case outcome == nil && !listed && ours:
		t.next.Active = append(t.next.Active, corev1.ObjectReference{
			APIVersion: batchv1.SchemeGroupVersion.String(), Kind: "Job",
			Namespace: j.Namespace, Name: j.Name, UID: j.UID, ResourceVersion: j.ResourceVersion})
	case outcome == nil && !listed:
		t.record(corev1.EventTypeWarning, "UnexpectedJob", "Saw a job that the controller did not create or forgot: %s", j.Name)
	case outcome != nil && listed:
		t.removeActive(j.UID)
		t.record(corev1.EventTypeNormal, "SawCompletedJob", "Saw completed job: %s, condition: %v", j.Name, outcome.Type)
	}
	completedAt := j.Status.CompletionTime
	succeeded := outcome != nil && outcome.Type == batchv1.JobComplete && completedAt != nil
	if succeeded && (t.next.LastSuccessfulTime == nil || completedAt.After(t.next.LastSuccessfulTime.Time)) {
		t.next.LastSuccessfulTime = completedAt.DeepCopy()
	}
}

// activeIndex returns the Job's position in status.active, or -1.
func (t *planner) activeIndex(uid types.UID) int {
	return slices.IndexFunc(t.next.Active, func(ref corev1.ObjectReference) bool { return ref.UID == uid })
}

func (t *planner) removeActive(uid types.UID) {
	if i := t.activeIndex(uid); i >= 0 {
		t.next.Active = slices.Delete(t.next.Active, i, i+1)
	}
}

// trimHistory deletes the oldest finished Jobs that exceed the history limits.
func (t *planner) trimHistory() {
	t.trim(batchv1.JobComplete, t.cron.Spec.SuccessfulJobsHistoryLimit)
	t.trim(batchv1.JobFailed, t.cron.Spec.FailedJobsHistoryLimit)
}

func (t *planner) trim(outcome batchv1.JobConditionType, limit *int32) {
	if limit == nil {
		return
	}
	var finished []*batchv1.Job
	for _, j := range t.jobs {
		if c := jobutil.End(&j.Status); c != nil && c.Type == outcome && j.DeletionTimestamp == nil {
			finished = append(finished, j)
		}
	}
	slices.SortFunc(finished, func(a, b *batchv1.Job) int {
		return cmp.Or(startTime(a).Compare(startTime(b)), cmp.Compare(a.Name, b.Name))
	})
	for _, j := range finished[:max(0, len(finished)-int(*limit))] {
		t.remove(j)
	}
}

func startTime(j *batchv1.Job) time.Time {
	if j.Status.StartTime == nil {
		return j.CreationTimestamp.Time
	}
	return j.Status.StartTime.Time
}
