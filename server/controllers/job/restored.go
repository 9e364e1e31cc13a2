package job

import (
	"encoding/json"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/restoredjob"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/jobutil"
)

func isRestored(j *batchv1.Job) bool {
	return metav1.HasAnnotation(j.ObjectMeta, restoredjob.StatusAnnotation)
}

// planRestored gives a restored Job the status with which it had finished. Afterwards it removes the annotation, so that a copy of the
// Job runs as usual.
func planRestored(p *controllers.Plan, j *batchv1.Job) {
	next := j.DeepCopy()
	hasBegun := j.Status.StartTime != nil || len(j.Status.Conditions) > 0
	if hasBegun {
		delete(next.Annotations, restoredjob.StatusAnnotation)
		p.Update(resource, next)
		return
	}
	var status batchv1.JobStatus
	err := json.Unmarshal([]byte(j.Annotations[restoredjob.StatusAnnotation]), &status)
	hasOutcome := jobutil.Is(&status, batchv1.JobSuccessCriteriaMet) || jobutil.Is(&status, batchv1.JobFailureTarget) || jobutil.End(&status) != nil
	if err != nil || !hasOutcome {
		p.Record(resource, j, corev1.EventTypeWarning, "InvalidRestoredStatus",
			"The annotation "+restoredjob.StatusAnnotation+" is not the status of a finished Job. To run the Job, remove it.")
		return
	}
	// The pods that the status counts were not restored.
	status.Active = 0
	status.Ready = new(int32(0))
	status.Terminating = new(int32(0))
	status.UncountedTerminatedPods = &batchv1.UncountedTerminatedPods{}
	next.Status = status
	p.UpdateStatus(resource, next)
}
