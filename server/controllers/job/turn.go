package job

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// maxUncounted bounds how many UIDs the status holds at once.
const maxUncounted = 500

// turn is one plan for one job.
type turn struct {
	job    *batchv1.Job
	state  *observed
	plan   *controllers.Plan
	next   *batchv1.JobStatus // the status to write
	events []event            // recorded once the status is written
}

type event struct{ eventType, reason, message string }

func newTurn(v fsm.View, p *controllers.Plan, j *batchv1.Job, all []*corev1.Pod, now time.Time) *turn {
	t := &turn{job: j, state: observe(v, j, all, now), plan: p, next: j.Status.DeepCopy()}
	if t.next.UncountedTerminatedPods == nil {
		t.next.UncountedTerminatedPods = &batchv1.UncountedTerminatedPods{}
	}
	return t
}

// run plans the Job's next step.
func (t *turn) run() {
	if t.next.StartTime == nil && !suspended(t.job) {
		t.next.StartTime = t.state.timestamp()
	}
	ending := t.state.storedEnding
	if ending == nil {
		ending = t.checkFinished()
	}
	if ending == nil {
		ending = t.keepRunning()
	}
	t.settle()
	t.record(ending)
	t.releasePods()
	t.conclude(ending)
	t.writeStatus()
}

// keepRunning creates and deletes pods. It returns the interim condition if the Job has reached its completions.
func (t *turn) keepRunning() *batchv1.JobCondition {
	if t.job.DeletionTimestamp == nil {
		m := &manager{job: t.job, state: t.state, plan: t.plan}
		m.manage()
	}
	if t.state.complete() {
		return t.trueCondition(batchv1.JobSuccessCriteriaMet, batchv1.JobReasonCompletionsReached, "Reached expected number of succeeded pods")
	}
	if t.job.DeletionTimestamp == nil {
		t.reportSuspension()
	}
	return nil
}
