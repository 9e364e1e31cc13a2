package ttlafterfinished

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/jobutil"
	"github.com/holt-project/holt/server/objects/writepath"
)

const (
	resource = "jobs.batch"
	// minAge is the age below which no Job is deleted. In Kubernetes even the shortest Job takes seconds, and clients
	// count on that to begin kubectl wait or kubectl logs after they have created it.
	minAge = 5 * time.Second
)

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name:    "ttl-after-finished-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{resource: controllers.Self},
		Plan:    plan,
	}
}

func plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	j := stored.Value.(*batchv1.Job)
	end := jobutil.End(&j.Status)
	if end == nil || j.Spec.TTLSecondsAfterFinished == nil || j.DeletionTimestamp != nil {
		return p
	}
	at := end.LastTransitionTime.Add(time.Duration(*j.Spec.TTLSecondsAfterFinished) * time.Second)
	if earliest := j.CreationTimestamp.Add(minAge); at.Before(earliest) {
		at = earliest
	}
	if now.Before(at) {
		p.At(at)
		return p
	}
	if !writepath.HasPropagationFinalizer(j) {
		j = j.DeepCopy()
		j.Finalizers = append(j.Finalizers, metav1.FinalizerDeleteDependents)
	}
	p.Delete(resource, j)
	return p
}
