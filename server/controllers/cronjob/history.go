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

// observe brings the status up to what the Jobs say.
func (t *turn) observe() {
	there := map[types.UID]bool{}
	for _, j := range t.jobs {
		there[j.UID] = true
		if due, ours := dueOf(t.cron, j); ours && (t.next.LastScheduleTime == nil || due.After(t.next.LastScheduleTime.Time)) {
			at := metav1.NewTime(due.UTC())
			t.next.LastScheduleTime = &at
		}
		t.observeJob(j)
	}
	for _, ref := range slices.Clone(t.next.Active) {
		if !there[ref.UID] {
			t.forgetActive(ref.UID)
			t.record(corev1.EventTypeNormal, "MissingJob", "Active job went missing: %v", ref.Name)
		}
	}
}

func (t *turn) observeJob(j *batchv1.Job) {
	end := jobutil.End(&j.Status)
	listed := t.active(j.UID) >= 0
	_, ours := dueOf(t.cron, j)
	switch {
	case end == nil && j.DeletionTimestamp != nil:
		t.forgetActive(j.UID)
	case end == nil && !listed && ours:
		t.next.Active = append(t.next.Active, corev1.ObjectReference{
			APIVersion: batchv1.SchemeGroupVersion.String(), Kind: "Job",
			Namespace: j.Namespace, Name: j.Name, UID: j.UID, ResourceVersion: j.ResourceVersion})
	case end == nil && !listed:
		t.record(corev1.EventTypeWarning, "UnexpectedJob", "Saw a job that the controller did not create or forgot: %s", j.Name)
	case end != nil && listed:
		t.forgetActive(j.UID)
		t.record(corev1.EventTypeNormal, "SawCompletedJob", "Saw completed job: %s, condition: %v", j.Name, end.Type)
	}
	done := j.Status.CompletionTime
	if end != nil && end.Type == batchv1.JobComplete && done != nil &&
		(t.next.LastSuccessfulTime == nil || done.After(t.next.LastSuccessfulTime.Time)) {
		t.next.LastSuccessfulTime = done.DeepCopy()
	}
}

func (t *turn) active(uid types.UID) int {
	return slices.IndexFunc(t.next.Active, func(ref corev1.ObjectReference) bool { return ref.UID == uid })
}

func (t *turn) forgetActive(uid types.UID) {
	if i := t.active(uid); i >= 0 {
		t.next.Active = slices.Delete(t.next.Active, i, i+1)
	}
}

// forget deletes the oldest Jobs that have ended beyond the limits.
func (t *turn) forget() {
	t.trim(batchv1.JobComplete, t.cron.Spec.SuccessfulJobsHistoryLimit)
	t.trim(batchv1.JobFailed, t.cron.Spec.FailedJobsHistoryLimit)
}

func (t *turn) trim(end batchv1.JobConditionType, limit *int32) {
	if limit == nil {
		return
	}
	var ended []*batchv1.Job
	for _, j := range t.jobs {
		if c := jobutil.End(&j.Status); c != nil && c.Type == end && j.DeletionTimestamp == nil {
			ended = append(ended, j)
		}
	}
	slices.SortFunc(ended, func(a, b *batchv1.Job) int {
		return cmp.Or(started(a).Compare(started(b)), cmp.Compare(a.Name, b.Name))
	})
	for _, j := range ended[:max(0, len(ended)-int(*limit))] {
		t.remove(j)
	}
}

func started(j *batchv1.Job) time.Time {
	if j.Status.StartTime == nil {
		return j.CreationTimestamp.Time
	}
	return j.Status.StartTime.Time
}
