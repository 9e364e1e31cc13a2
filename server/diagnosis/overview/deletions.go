package overview

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/kinds"
)

// slowDeletion is how long an object may outlast its grace period.
const slowDeletion = 2 * time.Minute

// oftenFinalized are the resources, besides workloads, whose objects tend to have finalizers.
var oftenFinalized = []string{"namespaces", "pods", "persistentvolumeclaims", "services", "secrets", "configmaps",
	"ingresses.networking.k8s.io", kinds.Definitions, kinds.CustomObjects}

// checkDeletions reports objects that stay Terminating. The other checks skip them.
func checkDeletions(r *Result, in Input) {
	for _, resources := range [][]string{oftenFinalized, workloadResources} {
		for _, resource := range resources {
			for o := range in.View.List(resource, in.Namespace) {
				if due := o.Value.GetDeletionTimestamp(); due != nil && in.Now.Sub(due.Time) >= slowDeletion && in.covers(o) {
					r.addStuckDeletion(o, in.Now.Sub(due.Time))
				}
			}
		}
	}
}

func (r *Result) addStuckDeletion(o *fsm.Object, overdue time.Duration) {
	object := diagnosis.Label(o.Key)
	reason := "has been stuck terminating for " + duration.HumanDuration(overdue)
	if finalizers := o.Value.GetFinalizers(); len(finalizers) > 0 {
		reason += fmt.Sprint(": finalizers ", finalizers)
	}
	if namespace, ok := o.Value.(*corev1.Namespace); ok {
		for _, c := range namespace.Status.Conditions {
			if c.Status == corev1.ConditionTrue {
				reason = holtapi.Joined(reason, c.Message)
			}
		}
	}
	command := "kubectl describe " + object
	if diagnosis.IsKnownKind(o.Resource) {
		command = "holt why " + object
	}
	p := r.add(holtapi.SeverityWarning, o.Namespace, object, reason, command)
	p.object = o
	if !diagnosis.IsKnownKind(o.Resource) {
		p.Next = "start the controller that removes the finalizers; remove them yourself only if that controller is gone for good"
	}
}
