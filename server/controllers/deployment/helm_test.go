package deployment_test

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/contract/workloads/guard"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// helmSucceeds is what the --wait of Helm 3 waits for.
func (w *world) helmSucceeds() bool {
	d := w.get()
	for _, rs := range ct.List[*appsv1.ReplicaSet](w.Cluster) {
		if rs.Spec.Template.Spec.Containers[0].Image != d.Spec.Template.Spec.Containers[0].Image {
			continue
		}
		isObserved := d.Status.ObservedGeneration == d.Generation && rs.Status.ObservedGeneration == rs.Generation
		return isObserved && rs.Status.ReadyReplicas >= *d.Spec.Replicas-d.Spec.Strategy.RollingUpdate.MaxUnavailable.IntVal
	}
	return false
}

// wantHelmToWait looks after every step of every loop, because Helm may look at any time.
func (w *world) wantHelmToWait() {
	w.t.Helper()
	for range 10 {
		for _, loop := range w.loops {
			loop.Step()
			if w.helmSucceeds() {
				w.t.Fatalf("Helm reports success after a step of %s", loop.Name)
			}
		}
		w.k.Work()
	}
}

func TestHelm3WaitsUntilAVersionHasPassed(t *testing.T) {
	for _, maxUnavailable := range []int32{0, 1} {
		w := newWorld(t, web(1, guarded, surge(intstr.FromInt32(1), intstr.FromInt32(maxUnavailable))))
		w.done("v1", 1)
		w.image("v2")
		w.wantHelmToWait()
		if s := w.set("v2").Status; s.Replicas != 1 || s.ReadyReplicas != 0 || s.AvailableReplicas != 0 {
			t.Errorf("the ReplicaSet on trial has the status %+v", s)
		}
		if s := w.get().Status; s.ReadyReplicas != 1 || s.AvailableReplicas != 1 {
			t.Errorf("the Deployment has the status %+v", s)
		}
		w.judge("v2", guard.Rejected)
		w.wantHelmToWait()

		w.image("v3")
		w.wantHelmToWait()
		w.judge("v3", guard.Passed)
		w.done("v3", 1)
		if !w.helmSucceeds() {
			t.Error("Helm still waits for a version that has passed")
		}
		if rs := w.set("v2"); rs.Status.ObservedGeneration != rs.Generation {
			t.Error("the status of the rejected ReplicaSet still lags, so revisionHistoryLimit would never remove it")
		}
	}
}

func TestARejectedVersionCountsOnceNothingElseIsLeft(t *testing.T) {
	w := newWorld(t, web(2, guarded))
	w.done("v1", 2)
	w.image("v2")
	w.settle()
	w.judge("v2", guard.Rejected)
	w.settle()
	w.Delete(w.set("v1"))
	w.settle()
	if s := w.get().Status; s.ReadyReplicas != 2 {
		t.Errorf("the Deployment has the status %+v", s)
	}
}

func TestHelm3DoesNotWaitForATrialThatHasNoReplicas(t *testing.T) {
	w := newWorld(t, web(2, guarded, surge(intstr.FromInt32(1), intstr.FromInt32(0))))
	w.done("v1", 2)
	w.image("v2")
	w.endTrial(guard.Rejected, guard.FailedRequestsAnnotation)
	w.image("v1")
	w.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(0)) })
	w.settle()
	w.image("v2")
	w.wantTrial(guard.FailedRequestsAnnotation, true)
	if !w.helmSucceeds() {
		t.Error("Helm waits for a trial that cannot begin")
	}
	w.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(1)) })
	w.wantHelmToWait()
}
