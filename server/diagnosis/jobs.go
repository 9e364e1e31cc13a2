package diagnosis

import (
	"cmp"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers/job"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/jobutil"
)

// recreateJob ends the next step of a failed Job.
const recreateJob = "; then delete and recreate the Job, because a failed Job is not retried"

func (v visit) job(j *batchv1.Job) {
	v.checked("the Job's conditions")
	s := j.Status
	if s.CompletionTime != nil {
		v.state("is complete")
		return
	}
	all := controlled[*corev1.Pod](v, pods, j)
	for _, c := range s.Conditions {
		if c.Type == batchv1.JobFailed && c.Status == corev1.ConditionTrue {
			v.state("has failed")
			v.failedJob(j, c, lastFailed(all))
			return
		}
	}
	v.state("%d active, %d succeeded, %d failed", s.Active, s.Succeeded, s.Failed)
	if ptr.Deref(j.Spec.Suspend, false) || ptr.Deref(j.Spec.Parallelism, 1) == 0 {
		v.heldJob(j)
		return
	}
	if !v.refusedChildren(j, job.New) && startsNoPod(j, v.Now) {
		v.fail("has not started any pods", "check its Events, and look for a quota or a webhook that rejects its pods", v.kubectl("describe"))
	}
	v.pods(lastFailed(all), anyFinding)
	// Jobs start pods all the time, so a survey leaves out their normal starts.
	v.pods(slices.DeleteFunc(all, podrules.HasEnded), func(f holtapi.Finding) bool { return !f.Transient() || !v.Survey })
}

// failedJob reports a failed Job along with the cause in its last pod. failed has that pod, unless it is gone.
func (v visit) failedJob(j *batchv1.Job, c batchv1.JobCondition, failed []*corev1.Pod) {
	stored, _ := v.View.Get(v.key)
	app := apps.Of(v.View, stored)
	f := holtapi.Finding{
		Severity: holtapi.SeverityError,
		Cause:    holtapi.Joined("has failed", c.Message),
		Next:     failedJobAdvice(j) + recreateJob,
		Command:  holtapi.InNamespace("holt tail "+Label(app), j.Namespace),
		Log:      logOfDeleted(app),
	}
	v.amend(func() { v.pods(failed, anyFinding) }, func(ofPod *holtapi.Finding) bool {
		f.Cause += "; " + holtapi.Joined(append(slices.Clone(ofPod.Chain[len(v.chain):]), ofPod.Cause)...)
		f.Output = ofPod.Output
		f.Next = ofPod.Next + recreateJob
		f.Command = ofPod.Command
		if ofPod.Unexplained != "" {
			f.Unexplained = f.Cause
			f.AfterFix = recreateJob
		}
		f.Log = cmp.Or(ofPod.Log, f.Log)
		return false
	})
	v.addFinding(f)
}

func failedJobAdvice(j *batchv1.Job) string {
	if end := jobutil.End(&j.Status); end != nil && end.Reason == batchv1.JobReasonDeadlineExceeded {
		return "raise activeDeadlineSeconds"
	}
	return "fix the cause"
}

// logOfDeleted refers to the log of an app's newest deleted pod.
func logOfDeleted(app fsm.Key) *holtapi.LogExcerpt {
	return &holtapi.LogExcerpt{AppResource: app.Resource, AppName: app.Name}
}

func startsNoPod(j *batchv1.Job, now time.Time) bool {
	s := j.Status
	counting := s.UncountedTerminatedPods != nil && len(s.UncountedTerminatedPods.Succeeded)+len(s.UncountedTerminatedPods.Failed) > 0
	return !counting && s.Active+s.Succeeded+s.Failed == 0 && now.Sub(ptr.Deref(s.StartTime, j.CreationTimestamp).Time) > time.Minute
}

// heldJob explains a Job that is told to start no pods. A survey leaves it out, because queues hold many Jobs in this way.
func (v visit) heldJob(j *batchv1.Job) {
	switch {
	case v.Survey:
	case ptr.Deref(j.Spec.Suspend, false):
		v.suspended("is suspended, so it starts no pods")
	default:
		v.advise("its parallelism is 0, so it starts no pods", "set spec.parallelism to at least 1", v.kubectl("edit"))
	}
}

// suspended points out a suspended Job or CronJob.
func (v visit) suspended(cause string) {
	f := holtapi.Finding{Severity: holtapi.SeverityWarning, Advisory: true, Harm: holtapi.LevelIdle, Cause: cause,
		Next: "unless that is intended, resume it by setting spec.suspend to false"}
	if !v.Survey { // see change
		f.Command = v.kubectl("patch") + ` -p '{"spec":{"suspend":false}}'`
	}
	v.addFinding(f)
}
